# yaml-language-server: $schema=schema.json
# The default protocol on a bad network, run by real agents and simulated. Takes about seven minutes.
#   python -m priomon_lab cluster scenarios/live10-loss20.yaml
description: The default strategy (tree) at 20% packet loss, run by ten real agents and simulated.
seed: 1
nodes: 10
duration: 60 s

# The shape of the tree depends on which of two datagrams arrives first, so single runs differ. Medians over seeds can be compared.
sweep: {seeds: 6}

gossip:
  strategy: tree

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 20%

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s
