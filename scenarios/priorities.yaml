# yaml-language-server: $schema=schema.json
# Critical updates overtake low-priority ones when bandwidth is short. Compare their rows under
# "Reaction time", and see the plot "Reaction time by priority" in the report.
description: Fifty nodes on slow lines, where critical updates overtake low-priority ones.
seed: 1
nodes: 50
duration: 150 s
start: known

network:
  latency: 20 ms
  bandwidth: 16 kbit/s  # per node and direction; about a quarter of what all updates would need
  queue: 4 kB

metrics:
  cpu: {enabled: false}
  network: {enabled: false}
  memory: {bound: 1, priority: critical, silence: 5 min}
  storage: &low {unit: "%", bound: 1, priority: low}
  disk1: *low
  disk2: *low
  disk3: *low
  disk4: *low
  disk5: *low
  disk6: *low
  disk7: *low
  disk8: *low
  disk9: *low
  disk10: *low
  disk11: *low

workload:
  kind: synthetic
  every: 1 s
  memory: {model: random-walk, deviation: 0.1}   # leaves its bound now and then
  storage: &restless {model: random-walk, deviation: 15}   # is published in most seconds
  disk1: *restless
  disk2: *restless
  disk3: *restless
  disk4: *restless
  disk5: *restless
  disk6: *restless
  disk7: *restless
  disk8: *restless
  disk9: *restless
  disk10: *restless
  disk11: *restless

measure:
  every: 4.9 s
  after: 60 s           # congestion control needs time to find the speed of the lines
