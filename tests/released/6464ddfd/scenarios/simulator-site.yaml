# site.yaml
defaults: agent            # encrypt, detect failures and sample as installed agents do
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
  temperature: {model: ornstein-uhlenbeck, mean: 75, deviation: 4, low: 0, high: 110}
