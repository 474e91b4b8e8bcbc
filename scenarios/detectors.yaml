# yaml-language-server: $schema=schema.json
# A sweep that compares failure detectors under packet loss, in larger clusters, and with slow nodes.
description: Three nodes crash; failure detectors by packet loss, cluster size and share of CPU-starved nodes.
defaults: simulator   # the bare protocols, without encryption
seed: 1
nodes: 50
duration: 180 s
start: known

gossip:
  strategy: scuttlebutt   # spreads the verdicts of all detectors in the same way

detection:
  detector: swim

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 10%

faults:
  - kind: crash
    at: 40 s
    nodes: 3
  - kind: starve          # these nodes only get CPU time occasionally
    at: 10 s
    nodes: 0 %
    blocked: 5 s
    running: 1 s

metrics:                  # as in agents, a sample is the mean since the previous one
  cpu: {average: true}
  network: {average: true}

workload:
  kind: synthetic
  every: 1 s

sweep:
  grid:
    detection.detector: [swim, phi, count]
  either:
    - grid: {nodes: [50], network.loss: {from: 0%, to: 30%, points: 4}, faults.1.nodes: [0 %]}
    - grid: {nodes: [200, 1000], network.loss: [10%], faults.1.nodes: [0 %]}
    - grid: {nodes: [50], network.loss: [10%], faults.1.nodes: [4 %, 10 %, 20 %]}
  seeds: 3
