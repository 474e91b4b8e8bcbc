# yaml-language-server: $schema=schema.json
# The scenario of `docker compose up`: ten machines on lossy radio links, with the defaults of installed agents.
# A change reaches the other machines in one of three ways:
#   at once              a CPU alarm, which is critical
#   with the next round  other changes of CPU (high), memory and network (medium)
#   within a minute      a temperature that goes back and forth. Its low priority saves traffic, and costs accuracy
#
#   python -m priomon_lab cluster scenarios/live-alarms.yaml --strict
description: Ten real agents with 30% packet loss, four priorities and a crash.
seed: 1
nodes: 10
duration: 60 s

network:
  latency: {kind: uniform, low: 20 ms, high: 60 ms}
  loss: 30%

# CPU, memory, network and storage are built in. Storage has low priority too, but an alert rule watches it, so agents never delay it.
metrics:
  cpu: {alarm: 80}
  temperature: {unit: °C, bound: 5, priority: low}

# Busy machines whose temperature fluctuates. Network and storage have the default workload, in which storage hardly changes.
workload:
  kind: synthetic
  cpu: {model: ornstein-uhlenbeck, mean: 75, deviation: 5, relaxation: 10 s}
  memory: {model: random-walk, deviation: 1.2, low: 20, high: 90}
  temperature: {model: ornstein-uhlenbeck, mean: 60, deviation: 5, relaxation: 1 s}

faults:
  - {kind: crash, at: 20 s, nodes: 1}
fault_seed: 1             # the same node crashes with every seed

measure:
  after: 8 s
