# yaml-language-server: $schema=schema.json
# The main job: a thousand nodes know each other's cpu, memory, network and storage although every fifth datagram is lost.
description: A thousand nodes, 20 % loss, the load of a recorded machine.
seed: 1
nodes: 1000
duration: 60 s

# Publish a sample only when it is further from the last published value than the metric's bound (cpu: 5 points).
filter: bounded

# As agents do it by default: news go up and down a tree once a period, and nodes find out who is alive.
gossip:
  strategy: tree          # scuttlebutt compares versions with random peers instead
  period: 1 s
detection:
  detector: swim

# Overlay: a node gossips with its 16 neighbours only, as peer sampling would give them.
topology:
  kind: random-regular
  degree: 16

network:
  latency:                # one way; a plain "30 ms" would mean always 30 ms
    kind: uniform
    low: 10 ms
    high: 100 ms
  loss: 20 %              # every datagram on its own; for bursts see wan.yaml

# One recorded machine; each node replays it from its own random place. One row lasts one gossip period.
workload:
  kind: trace
  path: traces/workstation.csv.gz
