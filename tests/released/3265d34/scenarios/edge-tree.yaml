# yaml-language-server: $schema=schema.json
# Edge sites behind narrow lines: the network underneath is a tree that grew hub by hub, and every byte counts.
description: A hundred and fifty edge nodes on a tree of 2 Mbit/s lines.
nodes: 150
duration: 120 s

gossip:
  period: 2 s             # half the rounds, half the bytes

topology:
  kind: barabasi-albert
  attach: 1               # one link per new node: a tree
  role: underlay
  hop_latency:
    kind: normal
    mean: 5 ms
    deviation: 2 ms
    minimum: 1 ms

network:
  loss: 1 %
  bandwidth: 2 Mbit/s     # of each cable, shared by all that crosses it; 250 kB/s would mean the same
  queue: 16 kB            # 64 ms of waiting, then datagrams are dropped

# Say what matters here: temperature is new, so it needs a unit and a bound; cpu may be off by 10 points instead of 5.
metrics:
  cpu:
    bound: 10
  temperature:
    unit: degC
    bound: 1.5
    priority: critical
    signed: true
    alarm: 85             # crossing it is published at once

workload:
  kind: synthetic
  temperature:
    model: diurnal
    mean: 45
    amplitude: 15
    period: 10 min        # a short day, to see one in a short run
    noise: 0.5
