container: priomon-test-df448d86-web
history:
  1798704600:
  - 100
  - 208896
port: 22014
