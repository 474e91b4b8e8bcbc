# A sweep of a few seconds that measures the protocol's cost. A test compares it with cost.csv.
description: A small sweep that a change of the protocol's cost shows in.
seed: 1
nodes: 24
duration: 15 s

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}

workload:
  kind: synthetic

sweep:
  grid:
    gossip.strategy: [scuttlebutt, rumor, tree]
    network.loss: [0 %, 20 %]
  baseline: {gossip.strategy: demon, gossip.fanout: 3, filter: none}
  seeds: 2
