# yaml-language-server: $schema=schema.json
# What a longer gossip period saves, and what it costs. Routine changes and crashes wait for it, but alarms do not.
#   python -m priomon_sim sweep scenarios/period.yaml
description: Traffic, reaction times and detection time against the gossip period.
nodes: 30
duration: 6 min
start: known

gossip: {sealed: true}
detection: {detector: swim}
network: {latency: 20 ms}

metrics:
  cpu: {average: true}    # as in agents, a sample is the mean since the previous one
  network: {average: true}
  memory: {alarm: 80}     # is checked every 250 ms, whatever the period

workload:
  kind: synthetic
  every: 1 s
  memory: {model: ornstein-uhlenbeck, mean: 68, deviation: 6, relaxation: 15 s}

faults:
  - {kind: spike, at: 2 min, lasts: 30 s, nodes: 1, metric: memory, value: 95}   # a clear incident among the chance crossings
  - {kind: crash, at: 4 min, nodes: 1}

measure: {after: 60 s, every: 9 s}

sweep:
  grid:
    gossip.period: [500 ms, 1 s, 2 s, 5 s, 10 s]
  seeds: 5

plots:
  period:
    x: gossip.period
    y: traffic
    beside: [alarm reaction time p50, "cpu: reaction time p50", detection time]
    title: A longer period saves traffic, and alarms do not wait for it
