# busy.yaml
nodes: 10
duration: 30 s
defaults: agent
workload: {kind: synthetic}
faults:
  - {kind: spike, at: 15 s, lasts: 5 s, nodes: node7, metric: cpu, value: 98}
measure: {follow: node2}
