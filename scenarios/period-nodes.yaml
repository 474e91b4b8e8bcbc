# yaml-language-server: $schema=schema.json
# A sweep that shows how often to gossip as a cluster grows.
description: Gossip period and cluster size, from 25 to 400 nodes.
defaults: simulator   # the bare protocols, without encryption
seed: 1
nodes: 100
gossip:
  strategy: scuttlebutt   # the other strategies do not wait for rounds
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
    gossip.period: {from: 250 ms, to: 4 s, points: 5, scale: log}
    nodes: {from: 25, to: 400, points: 5, scale: log}
  seeds: 3
