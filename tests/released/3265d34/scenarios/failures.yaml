# yaml-language-server: $schema=schema.json
# Half of the cluster dies at once, without a word. How soon do the others know, and does anybody accuse a node that lives?
# Another share: --set "faults.0.nodes=80 %"; all of them in one table: python -m priomon_sim sweep scenarios/failures.yaml
description: Two hundred nodes on a lossy network, of which half crash at the same moment.
seed: 1
nodes: 200
duration: 60 s
start: known              # as after a long uptime: all have met before anything happens

detection:
  detector: swim          # whoever does not answer is asked again through others, then suspected, then held dead

network:
  latency: {kind: uniform, low: 5 ms, high: 50 ms}
  loss: 5 %

faults:
  - kind: crash
    at: 15 s
    nodes: 50 %           # drawn by the seed among those that run; or names: "node007, node01*"

workload:
  kind: synthetic

sweep:
  grid:
    faults.0.nodes: [10 %, 20 %, 30 %, 40 %, 50 %, 60 %, 70 %, 80 %]
  seeds: 3
