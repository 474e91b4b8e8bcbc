# mixed.yaml
nodes: 200
duration: 30 s
gossip:
  strategy: mixed:Mixed
  parameters: {view_size: 10, shuffle_length: 4}
network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}
faults:
  - {kind: crash, at: 10 s, nodes: 50%}
sweep:
  seeds: 5
  grid:
    gossip.parameters.randomness: [0, 0.5, 1]
plots:
  healing:
    y: dead links
    title: Healing after a mass failure
    x_label: Time (s)
    y_label: Links to dead nodes (%)
    width: 85 mm
