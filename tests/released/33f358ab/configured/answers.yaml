container: priomon-test-137de38a-web
history:
  1798825200:
  - 100
  - 212992
port: 22020
