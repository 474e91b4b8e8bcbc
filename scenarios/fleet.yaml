# yaml-language-server: $schema=schema.json
# Three kinds of machines. docs/guides/fleets.md asks this fleet what a shop pays, and which
# timeout survives a dropout.
description: Office servers, shops on metered mobile lines, and cloud workers that join later.
duration: 10 min

groups:
  office: {count: 30}
  shops:
    count: 20
    latency: 80 ms          # one way, between a shop and the backbone
    loss: 3%
    bandwidth: 256 kbit/s
    data: 2 GB/month
    reaches: office         # a VPN: no shop reaches another shop or the cloud
  cloud: {count: 50, latency: 15 ms, line: shared}

faults:
  - {kind: join, at: 2 min, nodes: cloud}
  - {kind: partition, at: 3 min, lasts: 20 s, nodes: 1 of shops}
