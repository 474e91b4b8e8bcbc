# yaml-language-server: $schema=schema.json
# A loose contact: three nodes lose the network for some seconds, again and again. Detection should calm down, not shout each time.
description: Sixty nodes, three of which drop off the network every twenty seconds.
seed: 1
nodes: 60
duration: 140 s
start: known

detection:
  detector: swim          # who came back from the dead lately is suspected for longer, up to six times

faults:
  - {kind: partition, at: 10 s, lasts: 12 s, nodes: &loose "node01, node02, node03"}
  - {kind: partition, at: 30 s, lasts: 12 s, nodes: *loose}
  - {kind: partition, at: 50 s, lasts: 12 s, nodes: *loose}
  - {kind: partition, at: 70 s, lasts: 12 s, nodes: *loose}
  - {kind: partition, at: 90 s, lasts: 12 s, nodes: *loose}

workload:
  kind: synthetic
