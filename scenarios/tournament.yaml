# yaml-language-server: $schema=schema.json
# A tournament that compares the strategies by packet loss and cluster size, on a synthetic and a recorded workload.
description: Three strategies on 20 to 300 nodes, with and without packet loss, on two workloads.
defaults: simulator   # the bare protocols, without encryption
seed: 1
nodes: 100
duration: 60 s
start: known             # the nodes already know each other
filter: bounded          # publishes every change beyond a bound at once, as the goal assumes

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}

metrics:
  cpu: {alarm: 70, average: true}
  network: {average: true}   # as in agents, a sample is the mean since the previous one

workload:
  kind: synthetic
  every: 1 s

sweep:
  grid:
    network.loss: [0%, 20%]
    gossip.strategy: [scuttlebutt, rumor, tree]
    nodes: [20, 100, 300]
  list:
    - {workload.kind: synthetic}
    - {workload.kind: trace, workload.path: traces/workstation.csv.gz}
  goal: lag_p99 <= 8 s, settled_error <= 1 bound     # chosen for 20% loss; without loss, most runs are far below
  seeds: 6
