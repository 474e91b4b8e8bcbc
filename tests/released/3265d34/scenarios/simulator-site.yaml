# site.yaml
nodes: 40
duration: 60 s
start: known               # the machines know each other from the beginning
network:
  latency: {kind: uniform, low: 10 ms, high: 50 ms}
  loss: 5 %
metrics:
  temperature:
    unit: degC
    bound: 0.5             # be off by half a degree at most; smaller changes are not sent
    alarm: 80
workload:
  kind: synthetic          # the built-in metrics have models already
  temperature: {model: ornstein-uhlenbeck, mean: 75, deviation: 4, low: 0, high: 110}
