# yaml-language-server: $schema=schema.json
# A sweep: how many peers to gossip with where datagrams are lost.
description: A hundred nodes; fan-out against loss.
seed: 1
nodes: 100
gossip:
  strategy: scuttlebutt   # for the others the fan-out matters little
duration: 60 s

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}

workload:
  kind: trace
  path: traces/workstation.csv.gz

sweep:
  grid:
    gossip.fanout: [1, 2, 3, 4]
    network.loss: {from: 0 %, to: 40 %, points: 5}
  seeds: 6
