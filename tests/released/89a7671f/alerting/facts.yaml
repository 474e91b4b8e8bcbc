channel_port: 22672
pings:
  backup: /ping/243c4400f6165bcc7fec984ca71360ab
  report: /ping/f09ee9f1db69723007670a9cf6af0068
sent:
- rule: heartbeat_failed
  node: ''
  subject:
    kind: heartbeat
    name: backup
  severity: critical
  state: firing
  reason: condition
  title: backup failed
  text: backup failed. Since 21:47 UTC.
  since_unix_seconds: 1798321658.0238082
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 21:47 UTC.'
  since_unix_seconds: 1798321659.022396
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
    21:47 UTC.
  since_unix_seconds: 1798321658.1001081
- rule: long_queue
  node: db-1
  subject:
    kind: machine
    name: db-1
  severity: critical
  state: firing
  reason: condition
  title: queue on db-1 is 17 jobs
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 21:47 UTC.
  since_unix_seconds: 1798321649.023399
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 21:47 UTC.
  since_unix_seconds: 1798321649.0235
- rule: check_down
  node: ''
  subject:
    kind: check
    name: shop
  severity: critical
  state: firing
  reason: condition
  title: 'shop is down: 127.0.89.1:22672 answered HTTP 501 Not Implemented (seen from
    2 of 3 machines)'
  text: 'shop is down: 127.0.89.1:22672 answered HTTP 501 Not Implemented (seen from
    2 of 3 machines). Since 21:47 UTC.'
  since_unix_seconds: 1798321667.022722
