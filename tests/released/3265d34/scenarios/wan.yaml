# yaml-language-server: $schema=schema.json
# Sites of a continent: the graph is the network underneath. Any two nodes may gossip; a datagram crosses every hop between them.
description: Two hundred nodes across a wide-area network that loses datagrams in bursts.
nodes: 200
duration: 120 s

topology:
  kind: random-geometric  # sites in the plane, linked when near
  role: underlay
  hop_latency:            # drawn for each hop: mostly short, with the long tail of the internet
    kind: lognormal
    median: 8 ms
    sigma: 0.5

network:
  loss:                   # now and then a site's line is bad for two seconds
    kind: bursts
    apart: 60 s
    lasts: 2 s
    heavy: 50 %
    usual: 0.1 %
  reorder:                # a few datagrams take a detour
    share: 1 %
    extra: 50 ms

# Storage changes slowly and matters little across a continent: do not measure it.
metrics:
  storage:
    enabled: false

workload:
  kind: synthetic
