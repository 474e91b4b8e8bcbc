# site.yaml
description: Sixteen nodes of one site that have long known each other; one datagram in twenty is lost.
nodes: 16
duration: 40 s
start: known
network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 5 %
workload: {kind: synthetic}
