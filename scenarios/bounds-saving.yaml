# yaml-language-server: $schema=schema.json
# A sweep that shows how much traffic the error bounds save. All bounds are scaled together. The baseline
# publishes every sample.
description: Traffic saved by wider or narrower error bounds, on 100 nodes.
seed: 1
nodes: 100
duration: 60 s
start: known             # the nodes already know each other

# As agents with a key have it.

network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}
  loss: 5%

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s

sweep:
  zip:
    metrics.memory.bound: [0.4, 0.8, 2, 4, 8, 16]
    metrics.cpu.bound: [1, 2, 5, 10, 20, 40]
    metrics.network.bound: [1.15, 1.3, 2, 4, 16, 256]
    metrics.storage.bound: [0.2, 0.4, 1, 2, 4, 8]
  baseline: {filter: none}
  seeds: 6

plots:
  bounds:
    x: metrics.cpu.bound
    y: bytes per node
    beside: ["cpu: mean error"]
    title: Traffic and error when all four error bounds change together
    x_label: the CPU's bound (points)
