# yaml-language-server: $schema=schema.json
# Links that work in one direction only: a bad cable, or a firewall with half a rule. Nodes that can be reached by any path are alive.
description: Sixty nodes; one can talk to some others only, one hears nothing of some, and one has lost a single link.
seed: 1
nodes: 60
duration: 80 s
start: known

detection:
  detector: swim          # asks other nodes for help before it suspects, and they reach the accused by another path

faults:
  - kind: partition
    at: 15 s
    lasts: 40 s
    nodes: node01
    direction: out        # what node01 says is lost ...
    peers: 50 % of not node01   # ... on the way to half of the others
  - kind: partition
    at: 15 s
    lasts: 40 s
    nodes: node02
    direction: in         # what is said to node02 is lost
    peers: 50 % of not node02
  - kind: partition
    at: 15 s
    lasts: 40 s
    nodes: node03
    peers: node04         # one link, both ways

workload:
  kind: synthetic
