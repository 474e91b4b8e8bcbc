# yaml-language-server: $schema=schema.json
# Ten real agents on one machine, to check the simulator against reality.
#   python -m priomon_lab cluster scenarios/live10.yaml
description: Ten nodes, run by real agents and simulated.
seed: 1
nodes: 10
duration: 60 s

gossip:
  strategy: scuttlebutt   # comparable in a single run; a tree's shape depends on the order of arrival
  period: 1 s

# One-way delay, added to the machine's own network delay.
network:
  latency:
    kind: uniform
    low: 5 ms
    high: 50 ms
  loss: 0%                # --set network.loss=20%

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s
