# yaml-language-server: $schema=schema.json
# Run it with: python -m priomon_sim sweep scenarios/push-sum.yaml
description: 1,000 nodes compute a mean with push-sum, with and without packet loss.
nodes: 1000
duration: 30 s

gossip:
  strategy: priomon_sim.protocols:PushSumNode

network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}

sweep:
  seeds: 6
  grid:
    network.loss: [0%, 10%]

plots:
  push-sum: {y: estimate error, title: Push-sum, y_label: mean error of the estimates, y_scale: log}
