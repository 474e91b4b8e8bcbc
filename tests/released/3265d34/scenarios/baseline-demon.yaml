# yaml-language-server: $schema=schema.json
# loss20 as the prototype would run it: all counters as JSON over HTTP to three peers each second, every sample published.
# Nodes, graph, network, workload and seed are those of loss20.yaml, so that only the protocol differs.
description: The workload of loss20 through the protocol of the prototype.
seed: 1
nodes: 1000
duration: 60 s

filter: none              # publish every sample

gossip:
  strategy: demon
  period: 1 s
  fanout: 3

topology:
  kind: random-regular
  degree: 16

network:
  latency:
    kind: uniform
    low: 10 ms
    high: 100 ms
  loss: 20 %              # TCP repeats what is lost: it costs bytes and time, not messages

workload:
  kind: trace
  path: traces/workstation.csv.gz
