channel_port: 22012
pings:
  backup: /ping/6458f54588e42e0c3822199c736ef5d8
  report: /ping/517a77c0d731a6757d888a7406caae90
sent:
- rule: long_queue
  node: db-1
  subject:
    kind: machine
    name: db-1
  severity: critical
  state: firing
  reason: condition
  title: queue on db-1 is 17 jobs
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 01:21 UTC.
  since_unix_seconds: 1798766512.0
  id: 88ed0a86ead13331
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 01:21 UTC.
  since_unix_seconds: 1798766512.0
  id: 769f70b92a1dbade
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 01:21 UTC.
  since_unix_seconds: 1798766511.0
  id: fc7abdcd8ec862f7
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 01:22 UTC.'
  since_unix_seconds: 1798766521.0
  id: d64d7cccf92c434b
- rule: heartbeat_failed
  node: ''
  subject:
    kind: heartbeat
    name: backup
  severity: critical
  state: firing
  reason: condition
  title: backup failed
  text: backup failed. It ran on db-1. Since 01:22 UTC.
  since_unix_seconds: 1798766527.0
  id: d58e3eabd5c5c95f
- rule: down
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: warning
  state: firing
  reason: agent_dead
  title: web-1 answers, but PrioMon does not run there
  text: web-1 answers, but PrioMon does not run there. Call the database team. Since
    01:22 UTC.
  since_unix_seconds: 1798766527.0
  id: 04f29ad045ec796f
- rule: check_down
  node: ''
  subject:
    kind: check
    name: shop
  severity: critical
  state: firing
  reason: condition
  title: 'shop is down: 127.0.89.1:22012 answered HTTP 501 Not Implemented (seen from
    2 of 3 machines)'
  text: 'shop is down: 127.0.89.1:22012 answered HTTP 501 Not Implemented (seen from
    2 of 3 machines). Since 01:22 UTC.'
  since_unix_seconds: 1798766537.0
  id: aa18c0378219a8b7
