# yaml-language-server: $schema=schema.json
# A cable is cut: a fifth of the nodes cannot reach the others. Each side holds the other one dead, rightly. When the cable is mended,
# both must find together again by themselves.
description: A hundred nodes, a fifth of them cut off for forty seconds.
seed: 1
nodes: 100
duration: 120 s
start: known

detection:
  detector: swim
  reconnect: 2 s          # how often somebody tries each dead node: a healed partition is noticed within a few of these

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}

faults:
  - kind: partition
    at: 20 s
    lasts: 40 s
    nodes: 20 %           # this side; the other is all others, unless peers says which
  - kind: crash
    at: 30 s
    nodes: 2              # what happens meanwhile, both sides have to learn

workload:
  kind: synthetic
