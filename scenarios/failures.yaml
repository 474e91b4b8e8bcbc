# yaml-language-server: $schema=schema.json
# Half of the cluster crashes at once. How quickly do the others notice, and is any healthy node declared dead?
# Try another share with --set faults.0.nodes=80%, or all of them with:
#   python -m priomon_sim sweep scenarios/failures.yaml
description: 200 nodes with 5% packet loss; half of them crash at the same time.
seed: 1
nodes: 200
duration: 60 s
start: known              # the nodes already know each other

detection:
  detector: swim          # a silent node is probed through other nodes, then suspected, then declared dead

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 5%

faults:
  - kind: crash
    at: 15 s
    nodes: 50 %           # a random sample of the running nodes; or names: "node007, node01*"

workload:
  kind: synthetic
  every: 1 s

sweep:
  grid:
    faults.0.nodes: [10 %, 20 %, 30 %, 40 %, 50 %, 60 %, 70 %, 80 %]
  seeds: 3
