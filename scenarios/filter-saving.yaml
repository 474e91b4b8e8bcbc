# yaml-language-server: $schema=schema.json
# How much the priority filter saves on idle, typical and busy machines. Each is compared with the same run without the filter.
#   python -m priomon_sim sweep scenarios/filter-saving.yaml
name: filter-saving
description: The saving of the priority filter alone, for four workloads.
nodes: 100
duration: 90 s
start: known
network: {latency: 20 ms}
measure: {after: 20 s}

sweep:
  seeds: 3
  baseline: {filter: none}
  grid:
    workload:
      - kind: synthetic   # idle: 2% CPU, steady memory and hardly any traffic
        every: 1 s
        cpu: {model: ornstein-uhlenbeck, mean: 2, deviation: 1}
        memory: {model: random-walk, deviation: 0.05, low: 20, high: 90}
        network: {model: bursts, base: 500, peak: 5000}
      - kind: synthetic   # typical: the built-in models
        every: 1 s
      - kind: synthetic   # busy: CPU, memory and network change all the time
        every: 1 s
        cpu: {model: ornstein-uhlenbeck, mean: 60, deviation: 20, relaxation: 2 s}
        memory: {model: random-walk, deviation: 1}
        network: {model: bursts, base: 100000, peak: 10000000, "on": 2 s, "off": 2 s, spread: 0.6}
      - kind: trace       # a recorded machine that compiles and runs tests
        path: traces/workstation.csv.gz
        every: 1 s
