# yaml-language-server: $schema=schema.json
# Run it with: python -m priomon_sim sweep scenarios/cyclon.yaml
description: The in-degrees of 2,000 nodes that shuffle with their oldest peer, as Cyclon does, or with a random one.
nodes: 2000
duration: 60 s

gossip:
  strategy: priomon_sim.protocols:Cyclon
  parameters: {view_size: 20, shuffle_length: 3}

network:
  latency: 1 ms           # shuffles then rarely overlap, as in a cycle-based simulator
measure: {every: 5 s}

sweep:
  seeds: 3
  grid:
    gossip.parameters.partner: [oldest, random]

plots:
  cyclon: {y: in-degree, title: In-degrees in Cyclon}
