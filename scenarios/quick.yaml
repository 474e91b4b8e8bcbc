# yaml-language-server: $schema=schema.json
# The smallest useful run: 50 nodes on a local network. It takes a few seconds. Change a value and run it again.
description: 50 nodes on a fast network, without faults.
seed: 1            # the same seed gives the same run on every machine
nodes: 50
duration: 20 s     # virtual time; units: ns, us, ms, s, min, h

gossip:
  period: 1 s      # updates travel up and down a tree once per period
  fanout: 1        # peers per round; it matters most with `strategy: scuttlebutt`

network:
  latency: 1 ms

workload:
  kind: synthetic  # cpu, memory, network and storage follow the default models
  every: 1 s       # how often the values change, whatever the gossip period
