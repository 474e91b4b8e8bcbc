# yaml-language-server: $schema=schema.json
# The filter against a longer period, and both together, in a larger cluster than that of filters.yaml.
#   python -m priomon_sim sweep scenarios/filter-period.yaml
description: The error of CPU usage against the traffic among 100 nodes with four metrics, by filter and period.
nodes: 100
duration: 4 min
start: known
sample_every: 1 s                     # whatever the period

network: {latency: 20 ms}

workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s
  random_window: true                 # each seed replays another part

faults:
  - {kind: crash, at: 150 s, nodes: 1}   # shows what a period costs in detection time

measure: {after: 60 s, every: 7 s}

sweep:
  seeds: 3
  zip:
    description: ["no filter, period 1 to 5 s", "default filter, period 1 to 5 s"]
    filter: [none, weighted]
  grid:
    gossip.period: [1 s, 2 s, 3 s, 5 s]

plots:
  error:
    x: bytes per node
    y: "cpu: mean error"
    beside: [detection time]
    by: description
    title: The filter and a longer period, among 100 nodes with four metrics
    y_label: mean error of CPU usage (points)
