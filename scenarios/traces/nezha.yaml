# yaml-language-server: $schema=../schema.json
# A tournament on real microservice metrics: 46 pods from the public data set Nezha
# (https://github.com/IntelligentDDS/Nezha, MIT licence). Each round replays one sample, so no value is repeated.
# The data set is not included; README.md in this folder explains how to get it. To use another file, pass
# --set workload.path=PATH, relative to this folder.
description: 1,000 nodes that replay Nezha's pods, by strategy, packet loss and failure detector.
seed: 1
nodes: 1000
duration: 60 s
start: known

gossip:
  strategy: tree

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}

topology:
  kind: random-regular
  degree: 16

metrics:
  storage: {enabled: false}          # not in the data set
  cpu: {average: true}               # as in agents, a sample is the mean since the previous one
  network: {average: true}

workload:
  kind: trace
  path: nezha-2023-01-29.csv.gz
  every: 1 s
  columns:
    node: node
    cpu: cpu_percent
    memory: memory_percent
    network:                         # bytes per minute
      columns: [network_receive_bytes, network_transmit_bytes]
      scale: 0.016666667

sweep:
  grid:
    gossip.strategy: [scuttlebutt, rumor, tree]
    network.loss: [0%, 20%]
    detection.detector: [none, swim]
  seeds: 3
