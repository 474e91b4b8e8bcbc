# yaml-language-server: $schema=schema.json
# Run it with: python -m priomon_sim sweep scenarios/hyparview.yaml
description: The reliability of broadcasts over HyParView, after 50% to 95% of 1,000 nodes have crashed at once.
nodes: 1000
duration: 41 s

gossip:
  strategy: priomon_sim.protocols:HyParView
  parameters:
    rejoin: false         # the survivors have only their own views
    start: 25 s           # 10 s after the crash
    sources: 1000         # the nodes take turns, because few of them survive
    interval: 100 ms
    within: 1 s

network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}

faults:
  - {kind: crash, at: 15 s, nodes: 80%}

sweep:
  seeds: 3
  grid:
    faults.0.nodes: [50%, 80%, 90%, 95%]

plots:
  hyparview:
    x: faults.0.nodes
    y: reliability mean
    title: HyParView after a mass failure
    x_label: share of the nodes that crashed
    y_label: survivors reached (%)
