# Two offices behind NAT routers, and two servers that every node can reach. One server crashes.
description: Nodes behind NAT, and a relay that crashes.
nodes: 20
duration: 3 min
workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s
network:
  latency: 10 ms
  loss: 1%
  routers: ["node0*", "node10, node11, node12, node13, node14, node15, node16, node17"]
faults:
  - {at: 60 s, kind: crash, nodes: node18, back_after: 60 s}
