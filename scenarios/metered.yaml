# yaml-language-server: $schema=schema.json
# 20 nodes on metered connections, for one day. See "data budget used" and "alarm" in the report.
description: 20 nodes with a data budget of 10 MB per month each, and a day of alarms.
seed: 1
nodes: 20
duration: 24 h
data: 10 MB/month     # or {budget: 10 MB/month, nodes: 1} to meter only one node

metrics:
  cpu: {alarm: 80}

network:
  latency: {kind: lognormal, median: 60 ms, sigma: 0.4}
  loss: 2%

workload:
  kind: synthetic
  every: 1 s

measure:
  every: 1 min
