# yaml-language-server: $schema=schema.json
# A tournament: the strategies beside each other, with and without loss, as the cluster grows, on restless synthetic machines and on a
# recorded one.
description: Three strategies, 20 to 300 nodes, with and without loss, on two workloads; which of them deserves to be the default?
seed: 1
nodes: 100
duration: 60 s
start: known             # nodes know each other from the beginning

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}

metrics:
  cpu: {alarm: 70}

workload:
  kind: synthetic

sweep:
  grid:
    network.loss: [0 %, 20 %]
    gossip.strategy: [scuttlebutt, rumor, tree]
    nodes: [20, 100, 300]
  list:
    - {workload.kind: synthetic}
    - {workload.kind: trace, workload.path: traces/workstation.csv.gz}
  goal: lag_p99 <= 8 s, settled_error <= 1 bound     # under loss; without it, all but few are far below
  seeds: 6
