# yaml-language-server: $schema=schema.json
# The scenario of `docker-compose up`. In the plot "Latency by priority", alarms arrive first.
#   python -m priomon_lab cluster scenarios/live-alarms.yaml
description: Ten real agents with the default strategy, 20% packet loss and alarms.
seed: 1
nodes: 10
duration: 50 s

gossip:
  sealed: true            # agents with a key encrypt, which adds 33 B to every datagram

detection:
  detector: swim

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 20%

# An update that crosses an alarm threshold is critical.
metrics:
  cpu: {alarm: 80}

workload:
  kind: synthetic
  cpu: {model: ornstein-uhlenbeck, mean: 65, deviation: 12, relaxation: 4 s}

measure:
  every: 1.9 s
  after: 10 s
