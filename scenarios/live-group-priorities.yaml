# yaml-language-server: $schema=schema.json
# group-priorities.yaml in small, for real agents:
#   priomon lab cluster scenarios/live-group-priorities.yaml --strict
description: Twelve agents, of which three have a critical CPU and nine a low-priority one.
duration: 120 s

groups:
  db: {count: 3, metrics: {cpu: {priority: critical}}}
  kiosks: {count: 9, metrics: {cpu: {priority: low}}}

network: {latency: 20 ms}
workload: {kind: trace, path: traces/workstation.csv.gz}
