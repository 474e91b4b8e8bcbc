# yaml-language-server: $schema=schema.json
# Sites across a continent. The graph is the physical network: any two nodes can gossip, and a datagram crosses
# every hop between them.
description: 200 nodes on a wide-area network with bursty packet loss.
nodes: 200
duration: 120 s

# As agents with a key have it.

topology:
  kind: random-geometric  # sites at random positions, linked if they are close
  role: underlay
  hop_latency:            # per hop: usually short, with a long tail
    kind: lognormal
    median: 8 ms
    sigma: 0.5

network:
  loss:                   # about once a minute, a site's connection is bad for 2 s
    kind: bursts
    apart: 60 s
    lasts: 2 s
    heavy: 50%
    usual: 0.1%
  reorder:                # a few datagrams arrive late
    share: 1%
    extra: 50 ms

# Storage changes slowly and matters little here, so it is not measured.
metrics:
  storage:
    enabled: false

workload:
  kind: synthetic
  every: 1 s
