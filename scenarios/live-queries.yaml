# yaml-language-server: $schema=schema.json
# A small version of queries.yaml: do the reads of real agents succeed as often as simulated ones?
#   python -m priomon_lab cluster scenarios/live-queries.yaml
description: Quorum reads among ten real agents, half of which crash.
nodes: 10
duration: 40 s

network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}
workload: {kind: synthetic, every: 1 s}

faults:
  - {kind: crash, at: 25 s, nodes: 50%}
# After the crash, no majority is left. With `--set 'queries.level=from(3)'`, the reads go on.
queries: {rate: 10, level: majority, after: 5 s, deadline: 2 s}

measure: {after: 5 s}
