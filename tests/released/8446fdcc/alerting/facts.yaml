channel_port: 22006
pings:
  backup: /ping/c08a2ce8348cd91c4ea234545946c1e7
  report: /ping/e59006709db8e176e9b1585d49beb5e5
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
  text: queue on db-1 is 17 jobs. The threshold is 10 jobs. Since 08:16 UTC.
  since_unix_seconds: 1798704967.0
  id: f1229e426978f46b
- rule: long_queue
  node: db-2
  subject:
    kind: machine
    name: db-2
  severity: critical
  state: firing
  reason: condition
  title: queue on db-2 is 17 jobs
  text: queue on db-2 is 17 jobs. The threshold is 10 jobs. Since 08:16 UTC.
  since_unix_seconds: 1798704968.0
  id: 24d3bcb4da10afa0
- rule: long_queue
  node: web-1
  subject:
    kind: machine
    name: web-1
  severity: critical
  state: firing
  reason: condition
  title: queue on web-1 is 17 jobs
  text: queue on web-1 is 17 jobs. The threshold is 10 jobs. Since 08:16 UTC.
  since_unix_seconds: 1798704967.0
  id: 875f78f154df8347
- rule: array_degraded
  node: db-1
  subject:
    kind: md
    name: md0
  severity: warning
  state: firing
  reason: condition
  title: 'md0 on db-1 is degraded: 1 of 2 disks'
  text: 'md0 on db-1 is degraded: 1 of 2 disks. Since 08:16 UTC.'
  since_unix_seconds: 1798704977.0
  id: e0a3d83e16273d41
- rule: heartbeat_failed
  node: ''
  subject:
    kind: heartbeat
    name: backup
  severity: critical
  state: firing
  reason: condition
  title: backup failed
  text: backup failed. It ran on db-1. Since 08:16 UTC.
  since_unix_seconds: 1798704980.0
  id: 87ba4315f07b04af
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
    08:16 UTC.
  since_unix_seconds: 1798704982.0
  id: bb84c2788d0c36ad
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
    2 of 3 machines). Since 08:16 UTC.'
  since_unix_seconds: 1798704991.0
  id: 16ae0c1318a023b4
