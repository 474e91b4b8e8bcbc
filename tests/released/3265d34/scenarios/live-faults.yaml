# yaml-language-server: $schema=schema.json
# Ten real agents to whom everything happens that can happen to a machine: one is killed for good, one is killed and comes back, one stands
# still, two are cut off. At the end the checkers look at all that the agents recorded, and the run is compared with its simulation.
#   python -m priomon_lab cluster scenarios/live-faults.yaml
description: Ten real agents of which some crash, restart, stand still and are cut off.
seed: 1
nodes: 10
duration: 90 s

gossip:
  strategy: scuttlebutt   # single runs and their twins can be compared: a tree depends on who of two is heard first
  period: 1 s
  sealed: true

detection:
  detector: swim
  reconnect: 2 s          # how often somebody tries each dead node, so that both sides of the cut find each other again in time

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}

faults:
  - {kind: pause, at: 10 s, lasts: 3 s, nodes: node4}           # late, not dead
  - {kind: crash, at: 15 s, nodes: node1}                       # never seen again
  - {kind: crash, at: 20 s, nodes: node2, back_after: 15 s}     # comes back as the next generation, long after its verdict
  - {kind: pause, at: 25 s, lasts: 15 s, nodes: node5}          # stands still for so long that it is held dead, and refutes
  - {kind: partition, at: 45 s, lasts: 15 s, nodes: "node6, node7"}
  - {kind: crash, at: 50 s, nodes: node3, back_after: 5 s}      # killed and back before anybody is sure, for the two cut off as well

workload:
  kind: trace
  path: traces/workstation.csv.gz
