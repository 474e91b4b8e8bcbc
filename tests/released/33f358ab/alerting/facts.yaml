channel_port: 22012
pings:
  backup: /ping/0264b3674e8922826ce38a61c9293d76
  report: /ping/2b12a80eadbc601cdd4ee7f4fe68395b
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
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 17:45 UTC.
  since_unix_seconds: 1798825521.0
  id: e794ec4d0b0ae0dc
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 17:45 UTC.
  since_unix_seconds: 1798825521.0
  id: 6dc7a62285f8a4f3
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 17:45 UTC.
  since_unix_seconds: 1798825522.0
  id: 31aaeae3ba9009ea
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 17:45 UTC.'
  since_unix_seconds: 1798825530.0
  id: ea4c3574d5af8faa
- rule: heartbeat_failed
  node: ''
  subject:
    kind: heartbeat
    name: backup
  severity: critical
  state: firing
  reason: condition
  title: backup failed
  text: backup failed. It ran on db-1. Since 17:45 UTC.
  since_unix_seconds: 1798825537.0
  id: e601d80a0af63757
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
    17:45 UTC.
  since_unix_seconds: 1798825538.0
  id: f498285c223e8bd7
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
    2 of 3 machines). Since 17:45 UTC.'
  since_unix_seconds: 1798825547.0
  id: 063e0d3d85b1215a
