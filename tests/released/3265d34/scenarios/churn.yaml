# yaml-language-server: $schema=schema.json
# Nodes come and go all the time, as laptops and phones do. Every departure has to be noticed, every newcomer to be met.
description: A hundred nodes, thirty departures a minute, each back after half a minute on average.
seed: 1
nodes: 100
duration: 120 s
start: known

detection:
  detector: swim

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 2 %

faults:
  - kind: churn
    at: 10 s
    lasts: 80 s           # calm after that: the end shows whether all agree again
    nodes: not node00     # one node is always there
    per_minute: 30        # departures of all nodes together, at random moments
    leave: 50 %           # every second says goodbye, the others crash
    down: 30 s            # mean time until a node is back, as a newer generation of itself

workload:
  kind: synthetic
