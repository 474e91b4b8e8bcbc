# yaml-language-server: $schema=schema.json
# A sweep: ways to find out who is alive, side by side, as datagrams are lost, as the cluster grows, and where nodes are slow.
description: Three nodes crash; detectors against loss, number of nodes and starved nodes.
seed: 1
nodes: 50
duration: 180 s
start: known

gossip:
  strategy: scuttlebutt   # what is detected travels with either alike

detection:
  detector: swim

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 10 %

faults:
  - kind: crash
    at: 40 s
    nodes: 3
  - kind: starve          # these get the processor only now and then
    at: 10 s
    nodes: 0 %
    blocked: 5 s
    running: 1 s

workload:
  kind: synthetic

sweep:
  grid:
    detection.detector: [swim, phi, count]
  either:
    - grid: {nodes: [50], network.loss: {from: 0 %, to: 30 %, points: 4}, faults.1.nodes: [0 %]}
    - grid: {nodes: [200, 1000], network.loss: [10 %], faults.1.nodes: [0 %]}
    - grid: {nodes: [50], network.loss: [10 %], faults.1.nodes: [4 %, 10 %, 20 %]}
  seeds: 3
