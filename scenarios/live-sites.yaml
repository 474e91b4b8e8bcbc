# yaml-language-server: $schema=schema.json
# The line between two sites fails for long enough that each declares the other dead, and returns.
#   python -m priomon_lab cluster scenarios/live-sites.yaml --network kernel
description: Two sites of five real agents, whose shared line fails and returns.
seed: 1
nodes: 10
duration: 150 s

topology:
  kind: sites
  remote:
    - {nodes: 5, latency: 20 ms, bandwidth: 32 kbit/s, loss: 1%}

network:
  latency: 1 ms           # within a site
  queue: 8 kB
  burst: 1500 B           # a token bucket holds at least one packet

faults:
  - {kind: partition, at: 50 s, lasts: 30 s, site: 1}

metrics:
  cpu: {bound: 1, priority: low}
  storage: {bound: 1, priority: low}
  network: {enabled: false}
  memory: {bound: 1, priority: critical, silence: 5 min}

workload:
  kind: synthetic
  every: 1 s
  memory: {model: random-walk, deviation: 0.3}          # leaves its bound now and then
  cpu: &restless {model: random-walk, deviation: 15}    # is published in most seconds
  storage: *restless

measure:
  after: 20 s
