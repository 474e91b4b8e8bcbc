# yaml-language-server: $schema=schema.json
# A sweep: strategies as a cluster grows, all with the same filter and fan-out. The baseline is the prototype as its users know it.
description: 25 to 400 nodes; strategies side by side.
seed: 1
nodes: 100
duration: 60 s

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}
  loss: 5 %

workload:
  kind: trace
  path: traces/workstation.csv.gz

sweep:
  grid:
    gossip.strategy: [scuttlebutt, rumor, tree, demon]
    nodes: {from: 25, to: 400, points: 5, scale: log}
  baseline: {gossip.strategy: demon, gossip.fanout: 3, filter: none}
  seeds: 3
