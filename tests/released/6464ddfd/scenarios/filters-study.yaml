# study.yaml
nodes: 6
duration: 60 s
filter: patient:Patient
metrics:
  memory: {enabled: false}
  network: {enabled: false}
  storage: {enabled: false}
workload: {kind: synthetic, every: 1 s}
sweep:
  seeds: 6
  either:
    - grid: {filter: ["patient:Patient"], filter_parameters.limit: [1, 4, 16]}
    - grid: {filter: [bounded], metrics.cpu.bound: [2, 8, 20]}
plots:
  curve: {x: bytes per node, y: "cpu: mean error", by: filter}
