# The scenarios of runs.py, by name.
joining:
  nodes: 36
  duration: 15 s
  detection: {detector: swim}
  network: {latency: &latency {kind: lognormal, median: 25 ms, sigma: 0.6}}

alarms: &running
  nodes: 16
  duration: 35 s
  start: known
  gossip: {sealed: true}
  detection: {detector: swim, suspicion: 4, indirect_probes: 2}
  network: {latency: *latency, loss: 15%}
  metrics: {cpu: {alarm: 35}, network: {priority: low}}
  measure: {alarm_within: 400 ms, deadline: 800 ms}

faults: &faulty
  <<: *running
  network: {latency: *latency, loss: 4%}
  faults:
    - {at: 6 s, kind: crash, nodes: 2, back_after: 16 s}
    - {at: 9 s, kind: pause, nodes: 1, lasts: 5 s}
    - {at: 15 s, kind: partition, nodes: 25%, lasts: 11 s}
    - {at: 30 s, kind: leave, nodes: 1}

congestion:
  <<: *running
  network: {bandwidth: 5 kbit/s}
  metrics: {memory: {priority: critical}}

scuttlebutt:
  <<: *faulty
  gossip: {strategy: scuttlebutt, fanout: 2}

ticks:
  <<: *running
  nodes: 12
  duration: 400 s
  gossip: {sealed: true, period: 20 s}
  detection: {detector: swim, suspicion_unit: 4 s}
  alarm_every: 5 s
  measure: {every: 19 s}
  faults:
    - {at: 130 s, kind: crash, nodes: 2, back_after: 90 s}
    - {at: 170 s, kind: pause, nodes: 1, lasts: 9 s}
    - {at: 260 s, kind: partition, nodes: 25%, lasts: 50 s}
