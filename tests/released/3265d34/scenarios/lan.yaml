# yaml-language-server: $schema=schema.json
# One rack: everybody can reach everybody in 0.2 ms and next to nothing is lost, so rounds decide, not the network.
description: A hundred nodes of one rack.
nodes: 100
duration: 60 s

gossip:
  period: 500 ms          # traffic is cheap here: halve the period, halve the lag

network:
  latency: 0.2 ms
  loss: 0.01 %
  bandwidth: 1 Gbit/s

workload:
  kind: synthetic
  cpu:                    # a model of your own in place of the built-in one; values are in the metric's unit, here %
    model: ornstein-uhlenbeck
    mean: 55
    deviation: 20
    relaxation: 10 s
