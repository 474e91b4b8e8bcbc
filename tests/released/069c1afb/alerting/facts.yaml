channel_port: 22520
pings:
  backup: /ping/becdef99072eccfc8e97d6bb6fd574f2
  report: /ping/27dd47ea73e2fefb37427f712c20bbb4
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
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 00:25 UTC.
  since_unix_seconds: 1798503943.0
  id: 21f648dbbeebbe67
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 00:25 UTC.
  since_unix_seconds: 1798503942.0
  id: e3f73bebd2fdc803
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 00:25 UTC.
  since_unix_seconds: 1798503943.0
  id: 6f3d91e5bef9e87d
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 00:25 UTC.'
  since_unix_seconds: 1798503953.0
  id: dbb7fc88c2ff0c74
- rule: long_queue
  node: db-1
  subject:
    kind: machine
    name: db-1
  severity: critical
  state: firing
  reason: condition
  title: queue on db-1 is 17 jobs
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 00:25 UTC.
  since_unix_seconds: 1798503943.0
  id: 21f648dbbeebbe67
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 00:25 UTC.
  since_unix_seconds: 1798503942.0
  id: e3f73bebd2fdc803
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 00:25 UTC.
  since_unix_seconds: 1798503943.0
  id: 6f3d91e5bef9e87d
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 00:25 UTC.'
  since_unix_seconds: 1798503953.0
  id: dbb7fc88c2ff0c74
- rule: check_down
  node: ''
  subject:
    kind: check
    name: shop
  severity: critical
  state: firing
  reason: condition
  title: 'shop is down: 127.0.89.1:22520 answered HTTP 501 Not Implemented (seen from
    3 of 3 machines)'
  text: 'shop is down: 127.0.89.1:22520 answered HTTP 501 Not Implemented (seen from
    3 of 3 machines). Since 00:26 UTC.'
  since_unix_seconds: 1798504003.0
  id: 0b1ee73a9a59219b
- rule: heartbeat_failed
  node: ''
  subject:
    kind: heartbeat
    name: backup
  severity: critical
  state: firing
  reason: condition
  title: backup failed
  text: backup failed. It ran on db-1. Since 00:26 UTC.
  since_unix_seconds: 1798504009.0
  id: b7a5cf9ea04aa7cf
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
    00:26 UTC.
  since_unix_seconds: 1798504016.0
  id: dc31dd56243dc68d
