# yaml-language-server: $schema=schema.json
# A sweep that shows how much accuracy each way of saving traffic costs. The error is measured against the recording.
#   python -m priomon_sim sweep scenarios/filters.yaml
description: The error of CPU usage against the traffic, for periodic sampling and three filters.
nodes: 20
duration: 3 min
start: known

gossip: {sealed: true}
detection: {detector: swim}
network: {latency: 20 ms}

metrics:
  cpu: {priority: low, bound: 0.25}   # at other priorities, weighted is the same as bounded
  memory: {enabled: false}
  network: {enabled: false}
  storage: {enabled: false}

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s
  random_window: true                 # each seed replays another part

measure: {after: 20 s, every: 10 s}

sweep:
  seeds: 6
  either:
    - grid:
        filter: [none]
        sample_every: [1 s, 2 s, 5 s, 10 s, 30 s]
    - grid:
        filter: [schedule, bounded, weighted]
        metrics.cpu.bound: [0.25, 1, 5, 15, 40]

plots:
  error:
    x: bytes per node
    y: "cpu: mean error"
    by: filter
    title: Error against traffic
    labels: {filter none: periodic sampling, filter schedule: the prototype's schedule, filter: ""}
