container: priomon-test-034a03a1-web
history:
  1798878300:
  - 100
  - 200704
port: 22020
