# yaml-language-server: $schema=schema.json
# The demo: 1,000 nodes share their CPU, memory, network and storage with 20% packet loss.
# Memory fills up on twelve of them, and later five crash.
description: 1,000 nodes with 20% packet loss, an alarm and a crash.
seed: 1
nodes: 1000
duration: 60 s

# Publish a sample only if it differs from the last published value by more than the error bound (cpu: 5 points).
filter: weighted

metrics:
  memory: {alarm: 90}     # an update that crosses this threshold is critical, and is sent at once

# The agents' defaults: updates travel up and down a tree once per period, and SWIM detects failures.
gossip:
  strategy: tree          # scuttlebutt would compare versions with random peers instead
  period: 1 s

# An overlay: each node gossips only with its 16 neighbours, as it would with peer sampling.
topology:
  kind: random-regular
  degree: 16

network:
  latency:                # one way; a plain "30 ms" would be a constant delay
    kind: uniform
    low: 10 ms
    high: 100 ms
  loss: 20%               # independent for each datagram; see wan.yaml for bursts

# Each node replays the same recording from a random offset.
workload:
  kind: trace
  path: traces/workstation.csv.gz
  every: 1 s              # how often the values change, whatever the gossip period

# For a run of 40 s or less, use loss20-calm.yaml, which has no faults.
faults:
  - {kind: spike, at: 30 s, lasts: 5 s, nodes: 12, metric: memory, value: 95}
  - {kind: crash, at: 40 s, nodes: 5}

measure:
  spread_origins: 128     # measure reaction time and accuracy on the values of this many nodes
