# yaml-language-server: $schema=schema.json
# What a longer gossip period saves, and what it costs. Routine changes and crashes wait for it, but alarms do not.
#   python -m priomon_sim sweep scenarios/period.yaml
description: Traffic, reaction times and detection time against the gossip period.
nodes: 30
duration: 6 min
start: known

network: {latency: 20 ms}

metrics:
  memory: {alarm: 80}     # is checked every 250 ms, whatever the period

workload:
  kind: synthetic
  every: 1 s
  memory: {model: ornstein-uhlenbeck, mean: 68, deviation: 6, relaxation: 15 s}

faults:
  # An incident among the chance crossings: five nodes crash, and five raise an alarm.
  - {kind: crash, at: 4 min, nodes: 5}
  - {kind: spike, at: 4 min, lasts: 30 s, nodes: 5, metric: memory, value: 95}

measure: {after: 60 s, every: 9 s}

sweep:
  grid:
    gossip.period: [500 ms, 1 s, 2 s, 5 s, 10 s]
  list:
    - detection.suspicion_unit: period
    - detection.suspicion_unit: 3 s   # quicker verdicts, where the period is longer
  seeds: 5

plots:
  period:
    x: gossip.period
    y: traffic
    by: detection.suspicion_unit
    # `alarm p99` is the time until every node knows, for the slowest alarms: those of the incident.
    beside: ["cpu: reaction time p50", detection time, alarm reaction time p50, alarm p99]
    labels: {alarm p99: "incident: alarm known to all", suspicion_unit period: default}
    title: A longer period saves traffic, and alarms do not wait for it
