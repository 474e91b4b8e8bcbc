# yaml-language-server: $schema=schema.json
# Nodes join and leave all the time, like laptops and phones. The cluster must notice every departure and
# every return.
description: 100 nodes with 30 departures per minute; a node returns after 30 s on average.
seed: 1
nodes: 100
duration: 120 s
start: known

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 2%

faults:
  - kind: churn
    at: 10 s
    lasts: 80 s           # no faults afterwards, to show whether the cluster converges
    nodes: not node00     # one node always stays up
    per_minute: 30        # departures in the whole cluster, at random times
    leave: 50%            # half of them leave gracefully, the others crash
    down: 30 s            # mean time until a node restarts

workload:
  kind: synthetic
  every: 1 s
