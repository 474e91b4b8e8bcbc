# yaml-language-server: $schema=schema.json
# One rack, with 0.2 ms latency and almost no packet loss. The gossip period determines the lag, not the network.
description: 100 nodes in one rack.
nodes: 100
duration: 60 s

gossip:
  period: 500 ms          # traffic is cheap here, and half the period gives half the lag

network:
  latency: 0.2 ms
  loss: 0.01%
  bandwidth: 1 Gbit/s

workload:
  kind: synthetic
  every: 500 ms
  cpu:                    # replaces the default model; values are in the metric's unit, here %
    model: ornstein-uhlenbeck
    mean: 55
    deviation: 20
    relaxation: 10 s
