# yaml-language-server: $schema=schema.json
# A sweep that shows how lag grows as lines get slower. Congestion control should leave no cliff:
# half the speed should cost at most three times the lag, as long as the critical updates fit.
description: Line speed from 4 to 256 kbit/s, for three cluster sizes and two queue lengths.
seed: 1
nodes: 50
duration: 150 s
start: known

network:
  latency: 20 ms
  bandwidth: 32 kbit/s  # per node and direction
  queue: 2 kB

metrics:
  cpu: {enabled: false}
  network: {enabled: false}
  memory: {bound: 1, priority: critical}
  storage: {bound: 1, priority: low}

workload:
  kind: synthetic
  every: 1 s
  memory: {model: random-walk, deviation: 0.2}
  storage: {model: random-walk, deviation: 1}

measure:
  after: 90 s           # congestion control needs time to find the speed of the lines

sweep:
  grid:
    network.bandwidth: [4 kbit/s, 8 kbit/s, 16 kbit/s, 32 kbit/s, 64 kbit/s, 128 kbit/s, 256 kbit/s]
    nodes: [25, 50, 100]
    network.queue: [2 kB, 8 kB]
  seeds: 1
