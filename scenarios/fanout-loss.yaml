# yaml-language-server: $schema=schema.json
# A sweep that shows how many peers a node should gossip with under packet loss.
description: Fan-out and packet loss, on 100 nodes.
defaults: simulator   # the bare protocols, without encryption
seed: 1
nodes: 100
gossip:
  strategy: scuttlebutt   # fan-out matters little for the other strategies
duration: 60 s

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}

metrics:                  # as in agents, a sample is the mean since the previous one
  cpu: {average: true}
  network: {average: true}

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s

sweep:
  grid:
    gossip.fanout: [1, 2, 3, 4]
    network.loss: {from: 0%, to: 40%, points: 5}
  seeds: 6

plots:
  fanout:
    x: network.loss
    y: bytes per node
    beside: [reaction time p50]
    by: gossip.fanout
    title: What more peers per round cost and gain
    x_label: packet loss
