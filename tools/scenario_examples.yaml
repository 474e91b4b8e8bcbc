# The examples of docs/reference/scenario-settings.md, by heading. A section that has none here takes
# the first line of priomon_sim/scenario/examples.py that fits. The tests load them all.
Top level: |
  nodes: 50
  duration: 2 min
groups.NAME.metrics.NAME: |
  groups: {office: {count: 4}, shops: {count: 12, metrics: {cpu: low}}}
metrics.NAME: |
  metrics: {cpu: {bound: 2, alarm: 90}, memory: critical}
data: |
  data: {budget: 10 MB/month, nodes: 20%}
topology: |
  topology: ring
"topology, kind: file": |
  topology: {kind: file, path: edges.txt}
"topology, kind: graph": |
  nodes: 3
  topology: {kind: graph, edges: [[a, b], [b, c, {latency: 20 ms}]]}
topology.remote: |
  topology: {kind: sites, remote: [{nodes: 3, upload: 128 kbit/s}, {nodes: 2, loss: 2%}]}
network.latency: |
  network: {latency: 20 ms}
"network.latency, kind: constant": |
  network: {latency: {kind: constant, value: 20 ms}}
"network.latency, kind: empirical": |
  network: {latency: {kind: empirical, file: pings.csv}}
network.loss: |
  network: {loss: 5%}
"network.loss, kind: bernoulli": |
  network: {loss: {kind: bernoulli, share: 5%}}
workload: |
  workload: synthetic
workload.columns: |
  workload:
    kind: trace
    path: hosts.csv
    columns: {node: host, cpu: busy, memory: mem, network: [rx, tx], storage: disk}
workload.columns.NAME: |
  workload:
    kind: trace
    path: hosts.csv
    columns: {cpu: {scale: 100}, network: {columns: [rx, tx], counter: true}}
workload.NAME: |
  workload: {kind: synthetic, memory: {model: random-walk, deviation: 1, low: 20, high: 80}}
faults: |
  faults:
    - {at: 10 s, kind: crash, nodes: node3}
    - {at: 20 s, kind: pause, nodes: 20%, lasts: 5 s}
"faults, kind: restart": |
  faults:
    - {at: 10 s, kind: crash, nodes: 3}
    - {at: 30 s, kind: restart, nodes: down}
faults.lifetime: |
  faults: [{at: 0 s, kind: churn, lifetime: 10 min}]
"faults.lifetime, kind: exponential": |
  faults: [{at: 0 s, kind: churn, lifetime: {kind: exponential, mean: 10 min}}]
"faults.lifetime, kind: weibull": |
  faults: [{at: 0 s, kind: churn, lifetime: {kind: weibull, mean: 10 min, shape: 0.5}}]
"faults.lifetime, kind: pareto": |
  faults: [{at: 0 s, kind: churn, lifetime: {kind: pareto, mean: 10 min, shape: 2}}]
sweep.grid.NAME: |
  sweep: {grid: {network.loss: {from: 0%, to: 40%, points: 5}}}
sweep.random: |
  sweep: {random: {points: 20, over: {network.loss: {from: 0%, to: 40%}}}}
sweep.either: |
  sweep: {either: [{grid: {gossip.fanout: [1, 2]}}, {grid: {gossip.period: [2 s, 5 s]}}]}
