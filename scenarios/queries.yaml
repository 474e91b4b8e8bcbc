# yaml-language-server: $schema=schema.json
# Do queries succeed when nodes fail? A share of the nodes crashes at once, and the survivors read each other's values.
#   python -m priomon_sim sweep scenarios/queries.yaml
description: Quorum reads among 100 nodes, some of which have crashed.
nodes: 100
duration: 57 s
start: known

network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}
workload: {kind: synthetic, every: 1 s}

faults:
  - {kind: crash, at: 15 s, nodes: 50%}
queries: {rate: 50, level: from(3), after: 45 s, deadline: 2 s}

measure: {after: 10 s, every: 5 s}

sweep:
  seeds: 1
  grid:
    faults.0.nodes: [0%, 10%, 20%, 30%, 40%, 50%, 60%, 70%, 80%, 90%]
  list:
    - description: any 3 nodes answer, 30 s after the crash
    - description: any 3 nodes answer, in the first 5 s
      queries.after: 15 s
      duration: 22 s
    - description: a majority answers, 30 s after the crash
      queries.level: majority

plots:
  success:
    x: faults.0.nodes
    y: query success
    beside: [query latency p99]
    by: description
    title: Queries among 100 nodes after a mass failure, with a deadline of 2 s
    x_label: share of the nodes that crashed at once
