# yaml-language-server: $schema=schema.json
# What does the priority filter save? Each point is compared with the same run without the filter.
# The protocol has the agents' default settings. Further metrics are copies of the four built-in ones.
#   python -m priomon_sim sweep scenarios/filter-factor.yaml
description: The filter's own factor by nodes and metrics, on idle and on recorded machines.
nodes: 100
duration: 80 s        # after the warm-up, one minute: the interval at which unchanged values are sent again
start: known

network: {latency: 20 ms}
workload: &recorded {kind: trace, path: traces/workstation.csv.gz, every: 1 s}

measure: {after: 20 s, every: 20 s}

x-metrics:
  - &cpu {unit: "%", bound: 5, priority: high, average: true}
  - &memory {unit: "%", bound: 2}
  - &network {unit: B/s, bound: 2, scale: log, floor: 10000, average: true}
  - &storage {unit: "%", bound: 1, priority: low}
  - &twelve {
    cpu2: *cpu, memory2: *memory, network2: *network, storage2: *storage,
    cpu3: *cpu, memory3: *memory, network3: *network, storage3: *storage,
    }
  - &thirty-two {<<: *twelve,
    cpu4: *cpu, memory4: *memory, network4: *network, storage4: *storage,
    cpu5: *cpu, memory5: *memory, network5: *network, storage5: *storage,
    cpu6: *cpu, memory6: *memory, network6: *network, storage6: *storage,
    cpu7: *cpu, memory7: *memory, network7: *network, storage7: *storage,
    cpu8: *cpu, memory8: *memory, network8: *network, storage8: *storage,
    }

x-idle:   # 2% CPU, hardly any traffic, and steady memory: a value seldom leaves its bound
  - &c {model: ornstein-uhlenbeck, mean: 2, deviation: 1}
  - &m {model: random-walk, deviation: 0.05, low: 20, high: 90}
  - &n {model: bursts, base: 500, peak: 5000}
  - &s {model: random-walk, deviation: 0.01, low: 30, high: 80}
  - &idle {kind: synthetic, every: 1 s, cpu: *c, memory: *m, network: *n, storage: *s}
  - &idle-twelve {<<: *idle,
    cpu2: *c, memory2: *m, network2: *n, storage2: *s,
    cpu3: *c, memory3: *m, network3: *n, storage3: *s,
    }
  - &idle-thirty-two {<<: *idle-twelve,
    cpu4: *c, memory4: *m, network4: *n, storage4: *s,
    cpu5: *c, memory5: *m, network5: *n, storage5: *s,
    cpu6: *c, memory6: *m, network6: *n, storage6: *s,
    cpu7: *c, memory7: *m, network7: *n, storage7: *s,
    cpu8: *c, memory8: *m, network8: *n, storage8: *s,
    }

x-recorded: &recorded-thirty-two
  <<: *recorded
  columns: {
    cpu: &C cpu_percent, memory: &M memory_percent, network: &N network_bytes_per_second, storage: &S storage_percent,
    cpu2: *C, memory2: *M, network2: *N, storage2: *S,
    cpu3: *C, memory3: *M, network3: *N, storage3: *S,
    cpu4: *C, memory4: *M, network4: *N, storage4: *S,
    cpu5: *C, memory5: *M, network5: *N, storage5: *S,
    cpu6: *C, memory6: *M, network6: *N, storage6: *S,
    cpu7: *C, memory7: *M, network7: *N, storage7: *S,
    cpu8: *C, memory8: *M, network8: *N, storage8: *S,
    }

sweep:
  seeds: 1
  baseline: {filter: none, duration: 30 s}   # without a filter, every round costs the same
  grid:
    nodes: [10, 30, 100, 300, 1000]
  list:
    - {description: "idle, 32 metrics", metrics: *thirty-two, workload: *idle-thirty-two}
    - {description: "idle, 12 metrics", metrics: *twelve, workload: *idle-twelve}
    - {description: "idle, 4 metrics", metrics: {}, workload: *idle}
    - {description: "recorded, 32 metrics", metrics: *thirty-two, workload: *recorded-thirty-two}
    - {description: "recorded, 4 metrics", metrics: {}, workload: *recorded}

plots:
  factor:
    x: nodes
    y: saving
    beside: [accuracy]
    by: description
    title: What the priority filter alone saves with default settings, and the accuracy that remains
    y_label: times less traffic
    y_scale: log
    y_min: 1
    y_max: 120
