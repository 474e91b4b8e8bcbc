# Quorum reads after some nodes have crashed. Once the crashes are detected, three nodes still answer. The sweep
# varies the share of crashed nodes.
description: Quorum reads among 200 nodes, some of which have crashed.
nodes: 200
duration: 100 s
start: known
network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}
workload: {kind: synthetic, every: 1 s}
gossip: {sealed: true}
detection: {detector: swim}
faults:
  - {kind: crash, at: 5 s, nodes: 50 %}
queries: {rate: 50, level: from(3), after: 80 s}
measure: {every: 5 s, spread_every: 5 s}
sweep:
  grid:
    faults.0.nodes: [0 %, 10 %, 20 %, 30 %, 40 %, 50 %, 60 %, 70 %, 80 %, 90 %]
    queries.level: [from(3), majority, agree(3)]
  seeds: 1
