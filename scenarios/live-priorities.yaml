# yaml-language-server: $schema=schema.json
# Critical updates overtake low-priority ones on lines that the Linux kernel shapes.
#   python -m priomon_lab cluster scenarios/live-priorities.yaml --network kernel
description: Ten real agents on slow lines, with critical and low-priority updates.
seed: 1
nodes: 10
duration: 180 s

network:
  latency: 20 ms
  bandwidth: 8 kbit/s     # per node and direction
  queue: 4 kB
  burst: 1500 B           # a token bucket holds at least one packet

metrics:
  cpu: {enabled: false}
  network: {enabled: false}
  memory: {bound: 1, priority: critical, silence: 5 min}
  # Together, the low-priority metrics need more than the lines carry.
  storage: &low {unit: "%", bound: 0.001, priority: low}
  s1: *low
  s2: *low
  s3: *low
  s4: *low
  s5: *low
  s6: *low
  s7: *low
  s8: *low
  s9: *low
  s10: *low
  s11: *low
  s12: *low
  s13: *low
  s14: *low
  s15: *low
  s16: *low
  s17: *low
  s18: *low
  s19: *low
  s20: *low

workload:
  kind: synthetic
  every: 1 s
  memory: {model: random-walk, deviation: 0.2}            # leaves its bound now and then
  storage: &restless {model: random-walk, deviation: 3}   # is published every second
  s1: *restless
  s2: *restless
  s3: *restless
  s4: *restless
  s5: *restless
  s6: *restless
  s7: *restless
  s8: *restless
  s9: *restless
  s10: *restless
  s11: *restless
  s12: *restless
  s13: *restless
  s14: *restless
  s15: *restless
  s16: *restless
  s17: *restless
  s18: *restless
  s19: *restless
  s20: *restless

measure:
  every: 2.9 s
  after: 60 s             # congestion control needs time to find the speed of the lines
