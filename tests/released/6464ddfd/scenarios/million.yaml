# yaml-language-server: $schema=schema.json
# A protocol written with numpy arrays.
description: A million nodes compute the mean of their values with push-sum, in 20 rounds.
nodes: 1000000
duration: 20 s

gossip:
  strategy: priomon_sim.protocols:PushSum
  period: 1 s
  step: 10 ms             # phases and latencies are rounded to this

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}
