container: priomon-test-7ca72aa7-web
history:
  1798766100:
  - 100
  - 208896
port: 22020
