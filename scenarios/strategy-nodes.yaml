# yaml-language-server: $schema=schema.json
# A sweep that compares strategies as a cluster grows, with the same filter and fan-out. The baseline is the
# protocol of the original prototype with its own defaults.
description: Strategies and cluster size, from 25 to 400 nodes.
defaults: simulator   # the bare protocols, without encryption
seed: 1
nodes: 100
duration: 60 s

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}
  loss: 5%

metrics:                  # as in agents, a sample is the mean since the previous one
  cpu: {average: true}
  network: {average: true}

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s

sweep:
  grid:
    gossip.strategy: [scuttlebutt, rumor, tree, demon]
    nodes: {from: 25, to: 400, points: 5, scale: log}
  baseline: {gossip.strategy: demon, gossip.fanout: 3, filter: none}
  seeds: 3
