# branches.yaml
nodes: 12
duration: 30 s
topology:
  kind: sites
  remote:
    - {nodes: 4, latency: 20 ms, bandwidth: 1 Mbit/s, upload: 128 kbit/s}
    - {nodes: 2, latency: 300 ms, loss: 2%}
