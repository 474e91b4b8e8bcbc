# yaml-language-server: $schema=schema.json
# Some nodes get the processor only now and then, as in Lifeguard's experiments (Dadgar et al., 2018). They are late, not dead; and what they
# missed while they stood still is no reason to accuse others.
description: A hundred and twenty-eight nodes, eight of them starved of the processor.
seed: 1
nodes: 128
duration: 120 s
start: known

detection:
  detector: swim

network:
  latency: {kind: uniform, low: 1 ms, high: 20 ms}

faults:
  - kind: starve
    at: 15 s
    lasts: 75 s
    nodes: 8
    blocked: 16 s         # stands still for so long on average ...
    running: 500 ms       # ... and then runs for so long

workload:
  kind: synthetic
