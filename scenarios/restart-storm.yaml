# yaml-language-server: $schema=schema.json
# A bad rollout: 90 nodes restart within a minute, in three waves, and five never come back. A restarted node is
# a new generation, so suspicions about the old one do not apply to it.
description: 100 nodes, most of which restart in three waves.
seed: 1
nodes: 100
duration: 100 s
start: known

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 1%

faults:
  - {kind: leave, at: 15 s, nodes: "node0*, node1*, node2*", back_after: 3 s}   # graceful restart
  - {kind: crash, at: 30 s, nodes: "node3*, node4*, node5*", back_after: 3 s}   # back before they are declared dead
  - {kind: crash, at: 45 s, nodes: "node6*, node7*, node8*"}                    # down until ...
  - {kind: restart, at: 70 s, nodes: 25 of down}                                # ... an operator restarts all but five

workload:
  kind: synthetic
  every: 1 s
