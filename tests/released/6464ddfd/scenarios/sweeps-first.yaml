# first.yaml
nodes: 20
duration: 10 s
workload: {kind: synthetic, every: 1 s}
sweep:
  grid:
    gossip.fanout: [1, 2]
    network.loss: [0%, 20%]
  seeds: 2
