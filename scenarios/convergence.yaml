# yaml-language-server: $schema=schema.json
# How soon does a cluster converge? All nodes start at once, and none has any other's values.
# They have either all addresses, or like new agents only that of one seed.
#   python -m priomon_sim sweep scenarios/convergence.yaml
description: The convergence time of 10 to 1,000 nodes, by packet loss and kind of start.
nodes: 100
duration: 15 s

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}
workload: {kind: trace, path: traces/workstation.csv.gz, every: 1 s}

measure: {after: 0 s, every: 4 s}   # the warm-up is the subject here, so all figures include it

sweep:
  seeds: 3
  grid:
    nodes: [10, 30, 100, 300, 1000]
  list:                     # each runs long enough to converge
    - {description: "all addresses, no loss", start: cold, network.loss: 0%, duration: 4 s}
    - {description: "one seed, no loss", start: seed, network.loss: 0%, duration: 4 s}
    - {description: "all addresses, 20% loss", start: cold, network.loss: 20%, duration: 10 s}
    - {description: "one seed, 20% loss", start: seed, network.loss: 20%, duration: 10 s}

plots:
  convergence:
    x: nodes
    y: convergence time
    by: description
    title: Time until every node knows every other node
