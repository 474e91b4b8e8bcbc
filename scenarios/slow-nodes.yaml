# yaml-language-server: $schema=schema.json
# Some nodes only get CPU time occasionally, as in the Lifeguard experiments (Dadgar et al., 2018). They are slow
# but alive, and they must not accuse other nodes because of messages that they missed.
description: 128 nodes, eight of which are starved of CPU time.
seed: 1
nodes: 128
duration: 120 s
start: known

network:
  latency: {kind: uniform, low: 1 ms, high: 20 ms}

faults:
  - kind: starve
    at: 15 s
    lasts: 75 s
    nodes: 8
    blocked: 16 s         # mean time that a node is blocked ...
    running: 500 ms       # ... and mean time that it then runs

workload:
  kind: synthetic
  every: 1 s
