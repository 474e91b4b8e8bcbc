# yaml-language-server: $schema=schema.json
# Links that work in only one direction, as with a bad cable or an incomplete firewall rule. A node that is
# reachable over any path should stay alive.
description: 60 nodes; one cannot send to half of the others, one cannot receive from half, and one link is down.
seed: 1
nodes: 60
duration: 80 s
start: known

detection:
  detector: swim          # probes through other nodes before it suspects a node

faults:
  - kind: partition
    at: 15 s
    lasts: 40 s
    nodes: node01
    direction: out        # datagrams from node01 are lost ...
    peers: 50 % of not node01    # ... if they go to this half of the other nodes
  - kind: partition
    at: 15 s
    lasts: 40 s
    nodes: node02
    direction: in         # datagrams to node02 are lost
    peers: 50 % of not node02
  - kind: partition
    at: 15 s
    lasts: 40 s
    nodes: node03
    peers: node04         # one link, in both directions

workload:
  kind: synthetic
  every: 1 s
