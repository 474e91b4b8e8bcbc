container: priomon-test-9ff00084-web
history:
  1798975800:
  - 100
  - 204800
port: 22020
