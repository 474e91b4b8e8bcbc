# yaml-language-server: $schema=schema.json
# The first run of `make demo`. It takes a few seconds even if the simulator is not compiled.
description: Twenty nodes with 20% packet loss, alarms and a crash.
seed: 1
nodes: 20
duration: 60 s

gossip:
  period: 1 s

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 20%

metrics:
  memory: {alarm: 80}  # a crossing of this threshold waits neither for a sample nor for a round

workload:
  kind: synthetic
  cpu: {model: ornstein-uhlenbeck, mean: 70, deviation: 6, relaxation: 15 s}
  memory: {model: ornstein-uhlenbeck, mean: 76, deviation: 2.4, relaxation: 15 s}

faults:
  - {kind: crash, at: 35 s, nodes: 1}

measure:
  after: 10 s
