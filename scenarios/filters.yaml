# yaml-language-server: $schema=schema.json
# A sweep that shows how much accuracy each way of saving traffic costs. The error is measured against the recording.
#   python -m priomon_sim sweep scenarios/filters.yaml
description: The error of CPU usage against the traffic, for longer periods, rarer samples and three filters.
nodes: 20
duration: 5 min
start: known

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

faults:
  - {kind: crash, at: 200 s, nodes: 1}   # shows what a setting costs in detection time

measure: {after: 60 s, every: 10 s}

sweep:
  seeds: 6
  either:
    - grid:
        description: ["no filter, period 1 to 10 s"]
        filter: [none]
        gossip.period: [1 s, 2 s, 5 s, 10 s]
    - grid:
        description: ["no filter, a sample every 1 to 30 s"]
        filter: [none]
        sample_every: [1 s, 2 s, 5 s, 10 s, 30 s]
    - zip:
        description: [the prototype's schedule, bounded, weighted (default)]
        filter: [schedule, bounded, weighted]
      grid:
        metrics.cpu.bound: [0.25, 1, 5, 15, 40]

plots:
  error:
    x: bytes per node
    y: "cpu: mean error"
    beside: [detection time]
    by: description
    title: What less traffic costs in error and in detection time, among 20 nodes
    y_label: mean error of CPU usage (points)
