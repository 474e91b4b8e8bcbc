# yaml-language-server: $schema=schema.json
# One sweep on real agents and in the simulator. It takes about five minutes.
#   python -m priomon_lab sweep scenarios/live-grid.yaml
#   docker compose run --rm sweep
description: Cluster size and gossip period, on real agents and simulated.
seed: 1
nodes: 10
duration: 32 s

network:
  latency: {kind: uniform, low: 10 ms, high: 30 ms}

workload:
  kind: synthetic
  every: 100 ms           # how often the values change, whatever the gossip period

measure:
  after: 10 s

sweep:
  grid:
    nodes: [4, 7, 10]
    gossip.period: [500 ms, 1 s, 2 s]
  seeds: 1

plots:
  live:
    x: nodes
    y: traffic
    by: gossip.period
    beside: ["cpu: accuracy"]
    title: The same sweep, simulated and on real agents
