channel_port: 22006
pings:
  backup: /ping/355c21c3e43d548702592b94dfbbf484
  report: /ping/32a2d7dfa11093aeba697d4fd8ac88e4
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
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 04:34 UTC.
  since_unix_seconds: 1798605269.0
  id: e678f4628fb19b5f
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 04:34 UTC.
  since_unix_seconds: 1798605269.0
  id: 5391480849c7249c
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 04:34 UTC.
  since_unix_seconds: 1798605269.0
  id: b8ea1ffb83b343d9
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 04:34 UTC.'
  since_unix_seconds: 1798605278.0
  id: 7bd1aa88456c47c3
- rule: long_queue
  node: db-1
  subject:
    kind: machine
    name: db-1
  severity: critical
  state: firing
  reason: condition
  title: queue on db-1 is 17 jobs
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 04:34 UTC.
  since_unix_seconds: 1798605269.0
  id: e678f4628fb19b5f
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 04:34 UTC.
  since_unix_seconds: 1798605269.0
  id: 5391480849c7249c
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 04:34 UTC.
  since_unix_seconds: 1798605269.0
  id: b8ea1ffb83b343d9
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 04:34 UTC.'
  since_unix_seconds: 1798605278.0
  id: 7bd1aa88456c47c3
- rule: heartbeat_failed
  node: ''
  subject:
    kind: heartbeat
    name: backup
  severity: critical
  state: firing
  reason: condition
  title: backup failed
  text: backup failed. It ran on db-1. Since 04:34 UTC.
  since_unix_seconds: 1798605298.0
  id: 9650265259def162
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
    04:34 UTC.
  since_unix_seconds: 1798605298.0
  id: 457a9f3cacc7eb71
- rule: check_down
  node: ''
  subject:
    kind: check
    name: shop
  severity: critical
  state: firing
  reason: condition
  title: 'shop is down: 127.0.89.1:22006 answered HTTP 501 Not Implemented (seen from
    2 of 3 machines)'
  text: 'shop is down: 127.0.89.1:22006 answered HTTP 501 Not Implemented (seen from
    2 of 3 machines). Since 04:35 UTC.'
  since_unix_seconds: 1798605305.0
  id: 08bb3fcc04112f76
