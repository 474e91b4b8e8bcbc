channel_port: 22012
pings:
  backup: /ping/51efe708108cf08d4248cbf7b80a344d
  report: /ping/5d1b53bb70a891d6231241a393ff4d25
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
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 08:32 UTC.
  since_unix_seconds: 1798878778.0
  id: cca95d6a153e1558
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 08:32 UTC.
  since_unix_seconds: 1798878778.0
  id: 0eccc3dc92c694d4
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 08:32 UTC.
  since_unix_seconds: 1798878779.0
  id: 0652c5611a94c958
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 08:33 UTC.'
  since_unix_seconds: 1798878787.0
  id: 76326c68ce1eb331
- rule: heartbeat_failed
  node: ''
  subject:
    kind: heartbeat
    name: backup
  severity: critical
  state: firing
  reason: condition
  title: backup failed
  text: backup failed. It ran on db-1. Since 08:33 UTC.
  since_unix_seconds: 1798878790.0
  id: 15e3380d2283edce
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
    08:33 UTC.
  since_unix_seconds: 1798878790.0
  id: ffe590d8da91a781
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
    2 of 3 machines). Since 08:33 UTC.'
  since_unix_seconds: 1798878801.0
  id: 0c3e2216ddebd4bc
