# yaml-language-server: $schema=schema.json
# The first run of `make demo`. It takes a few seconds even if the simulator is not compiled.
description: Twenty nodes with 20% packet loss, alarms and a crash.
seed: 1
nodes: 20
duration: 60 s

gossip:
  period: 1 s
  sealed: true         # count the bytes that encryption adds, as agents have it
sample_every: 250 ms   # an alarm waits for the next sample, but not for the next round

detection:
  detector: swim

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 20%

metrics:
  cpu: {alarm: 80}     # an update that crosses this threshold is critical

workload:
  kind: synthetic
  every: 1 s
  cpu: {model: ornstein-uhlenbeck, mean: 70, deviation: 6, relaxation: 15 s}

faults:
  - {kind: crash, at: 35 s, nodes: 1}

measure:
  after: 10 s
