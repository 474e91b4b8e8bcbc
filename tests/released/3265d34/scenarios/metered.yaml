# yaml-language-server: $schema=schema.json
# Twenty nodes on metered lines, 10 MB a month each, for a day. Look at "data budget used" and "alarm" in the report.
description: Twenty nodes that may send and receive 10 MB a month each, and a day of alarms.
seed: 1
nodes: 20
duration: 24 h
data: 10 MB/month     # or {budget: 10 MB/month, nodes: 1}, where the others are not metered

gossip:
  sealed: true

detection:
  detector: swim

metrics:
  cpu: {alarm: 80}

network:
  latency: {kind: lognormal, median: 60 ms, sigma: 0.4}
  loss: 2 %

workload:
  kind: synthetic

measure:
  every: 1 min
