# yaml-language-server: $schema=schema.json
# Run it with: python -m priomon_sim sweep scenarios/rumours.yaml
description: A rumour spreads among 100,000 nodes by push, pull and push-pull.
nodes: 100000
duration: 36 s
together: true            # synchronous rounds, as in the theory

gossip:
  strategy: priomon_sim.protocols:Push
  step: 100 ms

network: {latency: 100 ms}
measure: {every: 1 s}

sweep:
  seeds: 6
  grid:
    gossip.strategy:
      - priomon_sim.protocols:Push
      - priomon_sim.protocols:Pull
      - priomon_sim.protocols:PushPull

plots:
  rumours: {y: informed, title: Rumour spreading, y_label: informed nodes (%), y_scale: linear}
