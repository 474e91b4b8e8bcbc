# yaml-language-server: $schema=schema.json
# Run it with: python -m priomon_sim sweep scenarios/plumtree.yaml
description: Plumtree and flooding on 1,000 nodes, a tenth of which crash after 15 s.
nodes: 1000
duration: 35 s

gossip:
  strategy: priomon_sim.protocols:Plumtree
  parameters: {start: 1 s, within: 3 s}    # a message is measured 3 s after its publication

topology: {kind: random-regular, degree: 5}
network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}
measure: {every: 1 s}

faults:
  - {kind: crash, at: 15 s, nodes: node9*}   # not the source, which is node 0

sweep:
  seeds: 3
  grid:
    gossip.strategy:
      - priomon_sim.protocols:Plumtree
      - priomon_sim.protocols:Flood

plots:
  plumtree: {y: relative redundancy, title: Plumtree and flooding, y_label: duplicates per node and message, y_scale: linear}
