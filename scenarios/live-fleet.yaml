# yaml-language-server: $schema=schema.json
# fleet.yaml in small, for real agents: priomon lab cluster scenarios/live-fleet.yaml
description: Ten agents as office servers, metered shops behind a firewall, and cloud workers that join.
duration: 90 s
workload: synthetic

groups:
  office: {count: 3}
  shops: {count: 4, latency: 80 ms, loss: 3%, bandwidth: 256 kbit/s, data: 2 GB/month, reaches: office}
  cloud: {count: 3, latency: 15 ms, line: shared}

faults:
  - {kind: join, at: 30 s, nodes: cloud}
