# yaml-language-server: $schema=schema.json
# Ten real agents with several kinds of faults: crashes with and without a restart, pauses and a partition.
# Afterwards, the invariant checkers inspect what the agents recorded, and the run is compared with its simulation.
#   python -m priomon_lab cluster scenarios/live-faults.yaml
description: Ten real agents, some of which crash, restart, pause or are partitioned.
seed: 1
nodes: 10
duration: 90 s

gossip:
  strategy: scuttlebutt   # comparable in a single run; a tree's shape depends on the order of arrival
  period: 1 s

detection:
  reconnect: 2 s          # how often each dead node is retried, so that the partition heals in time

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}

faults:
  - {kind: pause, at: 10 s, lasts: 3 s, nodes: node4}           # too short to be declared dead
  - {kind: crash, at: 15 s, nodes: node1}                       # never returns
  - {kind: crash, at: 20 s, nodes: node2, back_after: 15 s}     # restarts long after it was declared dead
  - {kind: pause, at: 25 s, lasts: 15 s, nodes: node5}          # is declared dead, and refutes that
  - {kind: partition, at: 45 s, lasts: 15 s, nodes: "node6, node7"}
  - {kind: crash, at: 50 s, nodes: node3, back_after: 5 s}      # restarts before either side declares it dead

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s
