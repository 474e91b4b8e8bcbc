# ranges.yaml
nodes: 20
duration: 10 s
workload: {kind: synthetic, every: 1 s}
sweep:
  zip:                               # widen both error bounds together
    metrics.cpu.bound: [5, 10, 20]
    metrics.memory.bound: [2, 4, 8]
  grid:
    gossip.period: {from: 250 ms, to: 4 s, points: 5, scale: log}
  latin:
    points: 4
    over:
      network.loss: {from: 0%, to: 40%}
      gossip.fanout: [1, 2, 3]
  skip_where: fanout == 3 and (loss > '30%' or period < '1 s')
  baseline: {gossip.strategy: demon, filter: none}
  seeds: 5
  time_limit: 5 min
