# site.yaml
description: 16 nodes at one site, with 5% packet loss.
nodes: 16
duration: 40 s
start: known
network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 5%
workload: {kind: synthetic, every: 1 s}
