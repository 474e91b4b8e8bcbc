container: priomon-test-3611b4fc-web
history:
  1798503600:
  - 100
  - 208896
port: 26630
