# yaml-language-server: $schema=schema.json
# Run it with: python -m priomon_sim sweep scenarios/gossipsub.yaml
description: GossipSub and flooding on 300 nodes that know 8 to 64 peers each.
nodes: 300
duration: 12 s

gossip:
  strategy: priomon_sim.protocols:GossipSub
  parameters: {sources: 5, within: 2 s}

topology: {kind: random-regular, degree: 32}
network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}

sweep:
  seeds: 3
  grid:
    topology.degree: [8, 16, 32, 64]
    gossip.strategy:
      - priomon_sim.protocols:GossipSub
      - priomon_sim.protocols:Flood

plots:
  gossipsub:
    x: topology.degree
    y: duplicates per delivery mean
    by: gossip.strategy
    title: GossipSub and flooding
    x_label: known peers
    y_label: duplicates per node and message
