# yaml-language-server: $schema=schema.json
# A database's CPU matters more than a kiosk's. benchmarks/gossip/group_priorities.py compares
# this fleet with one priority for all, on fast and on slow lines.
description: Five databases with a critical CPU among 95 kiosks with a low-priority one.
duration: 5 min
start: known

groups:
  db: {count: 5, metrics: {cpu: {priority: critical}}}
  kiosks: {count: 95, metrics: {cpu: {priority: low}}}

network: {latency: 20 ms}
workload: {kind: trace, path: traces/workstation.csv.gz}
measure:
  after: 1 min            # on slow lines, congestion control needs time to find their speed
  every: 4.9 s
