# yaml-language-server: $schema=schema.json
# Quiet machines, three of which suddenly get busy. With `jump`, that news travels like an alarm, so a long period delays only the small changes.
#   python -m priomon_sim sweep scenarios/jumps.yaml
description: The time until all of 100 quiet nodes know of a jump, against the traffic.
nodes: 100
duration: 200 s
start: known
sample_every: 1 s                     # a jump waits for its sample, but for no round

network: {latency: 20 ms}

metrics:
  memory: {enabled: false}
  network: {enabled: false}
  storage: {enabled: false}

workload:
  kind: synthetic
  cpu: {model: ornstein-uhlenbeck, mean: 10, deviation: 2, relaxation: 30 s}

faults:
  - {kind: spike, at: 73.3 s, lasts: 25 s, nodes: 1, metric: cpu, value: 70, exact: true}
  - {kind: spike, at: 116.6 s, lasts: 25 s, nodes: 1, metric: cpu, value: 70, exact: true}
  - {kind: spike, at: 159.9 s, lasts: 25 s, nodes: 1, metric: cpu, value: 70, exact: true}

measure: {after: 60 s, every: 20 s}

sweep:
  seeds: 6
  grid:
    metrics.cpu.jump: [none, 30]
    gossip.period: [1 s, 2 s, 5 s, 10 s]

plots:
  known:
    x: bytes per node
    y: spike time
    by: metrics.cpu.jump
    title: How soon 100 nodes know of a jump, at gossip periods from 10 s down to 1 s
    y_label: until all know the slowest jump (s)
    labels: {jump none: without jump, jump 30: "jump: 30"}
