# yaml-language-server: $schema=schema.json
# Ten nodes that real agents can be on one machine: the scenario for asking whether the simulation tells the truth.
#   python -m priomon_lab cluster scenarios/live10.yaml
description: Ten nodes, run by real agents and simulated.
seed: 1
nodes: 10
duration: 60 s

gossip:
  strategy: scuttlebutt   # single runs and their twins can be compared: a tree depends on who of two is heard first
  period: 1 s
  sealed: true            # agents with a key encrypt: 33 B more in every datagram

detection:
  detector: swim          # as agents do by default

# One way, on top of what the machine's own network takes.
network:
  latency:
    kind: uniform
    low: 5 ms
    high: 50 ms
  loss: 0 %               # --set network.loss=20%

workload:
  kind: trace
  path: traces/workstation.csv.gz
