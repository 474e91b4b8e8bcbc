# Written by `priomon export --scenario`.
# Not measured: the speed of the lines (unlimited here; see network.bandwidth), bursts of loss,
#   differences between the two directions, NAT, failures, and traffic outside the gossip port, such
#   as the requests of checks, notifications and the web page.
# The loss is estimated from 351 probes.
# site1: app-1, app-2 and app-3
name: exported
description: A recording of 3 machines for 1 min.
nodes: 3
duration: 80 s
measure: {after: 20 s}
start: known
gossip: {strategy: tree, period: 1 s, fanout: 1, sealed: true}
detection: {detector: swim, suspicion_unit: 1 s}
sample_every: 1 s
alarm_every: 0.5 s
metrics:
  cpu: {unit: '%', bound: 10.0, priority: high, alarm: 90.0, average: true}
  memory: {unit: '%', bound: 2.0, priority: medium, filter: bounded}
  network: {unit: B/s, bound: 2.0, priority: medium, lasting_error: 3 s, average: true}
  storage: {unit: '%', bound: 1.0, priority: low, filter: bounded}
  depth: {unit: m, bound: 2.0, priority: medium, signed: true, silence: 20 s}
  open_files: {unit: files, bound: 1.2, priority: low, scale: log, floor: 100.0, lasting_error: 5 s}
  queue: {unit: jobs, bound: 2.0, priority: high, alarm: 100.0, filter: bounded}
  load: {unit: per core, bound: 1.5, priority: low, scale: log, floor: 0.5}
  disk: {unit: B/s, bound: 2.0, priority: low, scale: log, floor: 1000000.0}
network:
  latency: {kind: lognormal, median: 0.469 ms, sigma: 0.19}
  loss: 0%
workload:
  kind: trace
  path: samples.csv
  every: recorded
  columns: {node: node, cpu: cpu, memory: memory, network: network, storage: storage, depth: depth, open_files: open_files,
    queue: queue, load: load, disk: disk}
measured: measured.json
