# yaml-language-server: $schema=schema.json
# A loose cable: three nodes repeatedly lose the network for 12 s. The detector should adapt instead of
# declaring them dead every time.
description: 60 nodes, three of which drop off the network every 20 s.
seed: 1
nodes: 60
duration: 140 s
start: known

detection:
  detector: swim          # waits up to six times as long for a node that recently came back

faults:
  - {kind: partition, at: 10 s, lasts: 12 s, nodes: &loose "node01, node02, node03"}
  - {kind: partition, at: 30 s, lasts: 12 s, nodes: *loose}
  - {kind: partition, at: 50 s, lasts: 12 s, nodes: *loose}
  - {kind: partition, at: 70 s, lasts: 12 s, nodes: *loose}
  - {kind: partition, at: 90 s, lasts: 12 s, nodes: *loose}

workload:
  kind: synthetic
  every: 1 s
