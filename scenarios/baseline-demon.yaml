# yaml-language-server: $schema=schema.json
# loss20-calm with the baseline protocol: every second, each node sends all version counters as JSON over HTTP to
# three peers, and every sample is published. Nodes, topology, network, workload and seed are the same as in
# loss20-calm.yaml, so only the protocol differs.
description: The workload of loss20 with the baseline protocol.
defaults: simulator   # the published protocol, without an agent's additions
seed: 1
nodes: 1000
duration: 60 s

filter: none              # publish every sample

gossip:
  strategy: demon
  period: 1 s
  fanout: 3

topology:
  kind: random-regular
  degree: 16

network:
  latency:
    kind: uniform
    low: 10 ms
    high: 100 ms
  loss: 20%               # TCP retransmits, so loss costs bytes and time, but no message is lost

metrics:                  # as in agents, a sample is the mean since the previous one
  cpu: {average: true}
  network: {average: true}

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s

measure:
  spread_origins: 128     # follow the updates of enough nodes to see some rare, critical ones
