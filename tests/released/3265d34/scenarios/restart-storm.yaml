# yaml-language-server: $schema=schema.json
# A new version is rolled out, badly: nearly all nodes are restarted within a minute, in three waves, and some do not come back.
# A restarted node is the next generation of itself: it is met anew, and nothing that was said of the old one counts against it.
description: A hundred nodes, restarted in three waves.
seed: 1
nodes: 100
duration: 100 s
start: known

detection:
  detector: swim

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 1 %

faults:
  - {kind: leave, at: 15 s, nodes: "node0*, node1*, node2*", back_after: 3 s}   # says goodbye, and is soon back
  - {kind: crash, at: 30 s, nodes: "node3*, node4*, node5*", back_after: 3 s}   # killed, and back before anybody can be sure
  - {kind: crash, at: 45 s, nodes: "node6*, node7*, node8*"}                    # killed, and down until ...
  - {kind: restart, at: 70 s, nodes: 25 of down}                                # ... the operator sees it; five are lost

workload:
  kind: synthetic
