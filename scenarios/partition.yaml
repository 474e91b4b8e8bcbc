# yaml-language-server: $schema=schema.json
# A network partition: 20% of the nodes cannot reach the rest, and each side declares the other dead. When the
# partition heals, both sides must reconnect on their own.
description: 100 nodes, 20 of which are cut off for 40 s.
seed: 1
nodes: 100
duration: 120 s
start: known

detection:
  reconnect: 2 s          # how often each dead node is retried; healing takes a few such intervals

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}

faults:
  - kind: partition
    at: 20 s
    lasts: 40 s
    nodes: 20 %           # one side; the other side is all other nodes, unless you set peers
  - kind: crash
    at: 30 s
    nodes: 2              # both sides must learn about crashes during the partition

workload:
  kind: synthetic
  every: 1 s
