# The settings of the agents whose state make.py keeps. Add each new setting here.
cluster: released
tags: role=db,rack=3
history: 10 MB
data: 100MB/month
alarm_every: 0.5
suspicion_unit: 1
metrics:
  cpu: {bound: 10, alarm: 90}
  open_files: {unit: files, scale: log, floor: 100, bound: 1.2, priority: low, lasting_error: 5, file: /proc/sys/fs/file-nr}
  depth: {unit: m, bound: 2, signed: true, silence: 20, shell: echo -3, timeout: 1}
  queue: {unit: jobs, bound: 2, priority: high, alarm: 100, command: [echo, "17000"], factor: 0.001}
alerts:
  memory_full: {above: 99, for: 10m}
  disk_filling: off
  down: [{nodes: "laptop-*", severity: off}, {nodes: role=db, advice: Call the database team.}]
  long_queue: {metric: queue, above: 10, resolve_at: 5, for: 1s, severity: critical}
