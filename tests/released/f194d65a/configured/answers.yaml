container: priomon-test-2b2f1e99-web
history:
  1798605000:
  - 100
  - 217088
port: 22014
