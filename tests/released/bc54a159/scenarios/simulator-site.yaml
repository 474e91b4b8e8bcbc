# site.yaml
nodes: 40
duration: 60 s
start: known               # the nodes already know each other
network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}
  loss: 5%
metrics:
  temperature:
    unit: degC
    bound: 0.5             # error bound: changes below half a degree are not sent
    priority: high         # critical, high, medium or low
    alarm: 80              # crossing this value is always critical
workload:
  kind: synthetic          # the built-in metrics have default models
  every: 1 s               # how often the values change, whatever the gossip period
  temperature: {model: ornstein-uhlenbeck, mean: 75, deviation: 4, low: 0, high: 110}
