channel_port: 22012
pings:
  backup: /ping/c071fdef687671263cf875b1fcf49234
  report: /ping/ada0e1a4f9a647f8e6ff6da3825ac545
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
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 11:38 UTC.
  since_unix_seconds: 1798976332.0
  id: c6678fa19db06b15
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 11:38 UTC.
  since_unix_seconds: 1798976332.0
  id: 890141e6c74a8377
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 11:38 UTC.
  since_unix_seconds: 1798976332.0
  id: d3ab940960c107e3
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 11:39 UTC.'
  since_unix_seconds: 1798976341.0
  id: 66b0da75d7518bb8
- rule: heartbeat_failed
  node: ''
  subject:
    kind: heartbeat
    name: backup
  severity: critical
  state: firing
  reason: condition
  title: backup failed
  text: backup failed. It ran on db-1. Since 11:39 UTC.
  since_unix_seconds: 1798976343.0
  id: cae5076d9463e8e7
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
    11:39 UTC.
  since_unix_seconds: 1798976343.0
  id: 3cd76d3bf0e91c97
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
    2 of 3 machines). Since 11:39 UTC.'
  since_unix_seconds: 1798976354.0
  id: f4af4046affd8add
