description: 40 calm rounds of 60 s, with about one probe per round.
defaults: simulator
nodes: 100
duration: 40 min
start: known
gossip: {period: 60 s}
measure: {every: 54 s}
sweep:
  grid:
    network.latency: [20 ms, 50 ms]
  seeds: 4
