description: A day of 30 nodes with a daily load cycle. One of them is down for an hour.
nodes: 30
duration: 24 h
gossip: {period: 60 s}
measure: {every: 54 s}
network: {latency: 20 ms, loss: 1%}
workload:
  kind: synthetic
  every: 5 s
  cpu: {model: diurnal, mean: 45, amplitude: 30, noise: 5}
faults:
  - {kind: crash, at: 6 h, nodes: 1, back_after: 1 h}
