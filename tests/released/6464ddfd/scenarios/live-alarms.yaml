# yaml-language-server: $schema=schema.json
# The scenario of `docker compose up`. Alarms arrive first, redundant samples are skipped, and a crash is detected.
#   python -m priomon_lab cluster scenarios/live-alarms.yaml
description: Ten real agents with 20% packet loss, alarms and a crash.
seed: 1
nodes: 10
duration: 40 s

gossip:
  period: 500 ms          # also the time between two samples
  sealed: true            # agents with a key encrypt, which adds 33 B to every datagram

detection:
  detector: swim

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 20%

# A change is sent once it exceeds the metric's bound. An update that crosses an alarm threshold is critical.
metrics:
  cpu: {priority: high, bound: 5, alarm: 80, average: true}
  memory: {priority: medium, bound: 2}
  network: {priority: medium, bound: 2, average: true}    # a factor, because its scale is logarithmic
  storage: {priority: low, bound: 1}

# Busy machines, whose values mostly stay within their bounds from one sample to the next.
workload:
  kind: synthetic
  every: 500 ms           # how often the values change, whatever the gossip period
  cpu: {model: ornstein-uhlenbeck, mean: 74, deviation: 6, relaxation: 8 s}
  memory: {model: random-walk, deviation: 0.5, low: 20, high: 90}
  network: {model: bursts, base: 20000, peak: 5000000, spread: 0.1}
  storage: {model: random-walk, deviation: 0.7, low: 30, high: 80}

faults:
  - {kind: crash, at: 20 s, nodes: 1}
fault_seed: 1             # the same node crashes with every seed

measure:
  every: 1.9 s
  after: 5 s
