# yaml-language-server: $schema=schema.json
# Edge sites on slow links. The physical network is a tree with a few hubs, and bandwidth is scarce.
description: 150 edge nodes on a tree of 2 Mbit/s links.
nodes: 150
duration: 120 s

gossip:
  period: 2 s             # half as many rounds, half the traffic

topology:
  kind: barabasi-albert
  attach: 1               # one link per new node gives a tree
  role: underlay
  hop_latency:
    kind: normal
    mean: 5 ms
    deviation: 2 ms
    minimum: 1 ms

network:
  loss: 1%
  bandwidth: 2 Mbit/s     # per link, shared by all traffic on it; the same as 250 kB/s
  queue: 16 kB            # datagrams are dropped beyond 64 ms of queueing

# temperature is a custom metric, so it needs a unit and an error bound. The bound of cpu is 10 points instead of 5.
metrics:
  cpu:
    bound: 10
  temperature:
    unit: degC
    bound: 1.5
    priority: critical
    signed: true
    alarm: 85             # crossing this threshold is published immediately

workload:
  kind: synthetic
  every: 2 s
  temperature:
    model: diurnal
    mean: 45
    amplitude: 15
    period: 10 min        # a short day, so that the run includes one
    noise: 0.5
