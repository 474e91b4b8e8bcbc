# yaml-language-server: $schema=schema.json
# Two offices share one slow line. At the start, all nodes search for a parent at once and fill its
# queue. They then hold back until the queue is gone, and the tree crosses the line only once.
description: Two sites of 25 nodes that share a line of 64 kbit/s, and a crash.
nodes: 50
duration: 150 s
start: known

topology:
  kind: sites
  remote:                 # the main site has the other 25 nodes
    - {nodes: 25, latency: 20 ms, bandwidth: 64 kbit/s}

network:
  latency: 1 ms           # within a site
  queue: 256 kB           # 32 s of traffic on the line

workload: {kind: synthetic, every: 1 s}

faults:
  - {at: 110 s, kind: crash, nodes: node40}

measure:
  after: 60 s             # congestion control needs time to empty the queue
