# yaml-language-server: $schema=schema.json
# The main benchmark: the cluster of loss20.yaml without faults, and with frequent alarms.
# Its settings stay the same in every release, so that releases can be compared.
description: 1,000 nodes with 20% packet loss, replaying a recorded machine.
seed: 1
nodes: 1000
duration: 60 s

# Publish a sample only if it differs from the last published value by more than the error bound (cpu: 5 points).
filter: weighted

# An update that crosses an alarm threshold is critical. The recorded machine uses at most 11% of its
# memory, and only briefly more than 5%, so about two of the nodes cross this threshold per second.
metrics:
  memory: {alarm: 5}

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

measure:
  spread_origins: 128     # follow the updates of enough nodes to see some rare, critical ones
