# line.yaml
nodes: 6
duration: 30 s
topology:
  kind: sites
  remote: [{nodes: 3, latency: 300 ms, bandwidth: 1 Mbit/s}]
network:
  links: [{from: node0, to: node3, loss: 1%}]
faults:
  - {kind: degrade, at: 5 s, lasts: 10 s, site: 1, conditions: {bandwidth: 32 kbit/s}}
  - {kind: partition, at: 20 s, lasts: 5 s, site: 1}
