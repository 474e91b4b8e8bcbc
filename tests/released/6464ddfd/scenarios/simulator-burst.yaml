# burst.yaml
defaults: agent
nodes: 10
duration: 3 min
gossip: {period: 10 s}
workload: {kind: synthetic, every: 50 ms}
faults:
  - {kind: spike, at: 2 min, lasts: 3 s, nodes: node3, metric: cpu, value: 98, exact: true}
