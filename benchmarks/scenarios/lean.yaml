description: The task of scenarios/million.yaml for 100,000 nodes, each a plain Python object.
nodes: 100000
duration: 20 s
gossip: {strategy: "examples.epidemics:PushSumNode", period: 1 s}
network:
  latency: {kind: uniform, low: 10 ms, high: 100 ms}
