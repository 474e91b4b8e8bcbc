# The cases of `make scoreboard`: a sweep whose points are named by their descriptions.
# The warm-up is fixed, so that two builds are measured over the same time.
defaults: simulator
seed: 1
nodes: 20
duration: 70 s
start: known
gossip: {sealed: true}
detection: {detector: swim}
network: {latency: 20 ms}
metrics: {cpu: {alarm: 47}}
workload: {kind: synthetic}
measure: {after: 20 s, every: 2.3 s, spread_origins: 12}

sweep:
  seeds: 4
  list:
    # Sizes, periods and loss
    - {description: three, nodes: 3, faults: &crash [{kind: crash, at: 35 s, nodes: 1}]}
    - {description: lan, start: cold, network.latency: 1 ms, faults: *crash}
    - {description: eighty, nodes: 80, start: cold, duration: 50 s, network.loss: 2%, faults: *crash}
    - {description: loss-5, start: cold, network.loss: 5%, faults: *crash}
    - {description: loss-20, start: cold, network.loss: 20%}
    - {description: loss-35, nodes: 12, network.loss: 35%, faults: *crash}
    - {description: period-10, nodes: 12, gossip.period: 10 s, duration: 500 s, measure.after: 150 s, measure.every: 9 s,
       network.loss: 5%, faults: [{kind: crash, at: 300 s, nodes: 1}]}
    - {description: period-60, nodes: 8, gossip.period: 60 s, duration: 2100 s, measure.after: 600 s, measure.every: 54 s,
       network.loss: 5%, faults: [{kind: crash, at: 1200 s, nodes: 1}]}
    # Bursts and jitter
    - {description: bursts-link, network.loss: {kind: bursts, lasts: 2 s, apart: 10 s, of: link}}
    - {description: bursts-rare, network.loss: {kind: bursts, lasts: 3 s, apart: 100 s, of: link}}
    - {description: bursts-node, network.loss: {kind: bursts, lasts: 1 s, apart: 20 s}}
    - {description: bursts-all, network.loss: {kind: bursts, lasts: 5 s, apart: 20 s, heavy: 70%, together: true}}
    - {description: mobile, network.loss: 5%, network.latency: {kind: lognormal, median: 100 ms, sigma: 0.8}}
    - {description: satellite, start: cold, network.latency: 300 ms, network.loss: 2%, faults: *crash}
    # Slow lines, budgets and NAT
    - {description: lines-16k, start: cold, network.bandwidth: 16 kbit/s, network.queue: 4 kB, faults: *crash}
    - {description: slow-uplinks, network.queue: 32 kB, network.groups: [{nodes: all, bandwidth: 1 Mbit/s, upload: 8 kbit/s}]}
    - {description: slow-minority, network.queue: 4 kB, network.groups: [{nodes: 3, bandwidth: 4 kbit/s}]}
    - {description: metered, nodes: 8, duration: 400 s, measure.after: 100 s, measure.every: 9 s, network.loss: 2%,
       data: {budget: 100 MB/month, nodes: 5}}
    - {description: nat, start: cold, network.loss: 2%, network.routers: [node1*], faults: *crash}
    - {description: demo-lines, nodes: 100, start: cold, duration: 45 s, network.bandwidth: 128 kbit/s, network.loss: 20%,
       network.latency: {kind: uniform, low: 10 ms, high: 100 ms}, topology: {kind: random-regular, degree: 16},
       metrics: {memory: {alarm: 5}, cpu: {alarm: none, average: true}, network: {average: true}}, measure.spread_origins: 100,
       workload: {kind: trace, path: ../../scenarios/traces/workstation.csv.gz, every: 1 s}}
    # Firewalls
    - {description: hub-start, nodes: 40, start: seed, duration: 45 s, groups: {hub: {count: 1}, spokes: {count: 39, reaches: hub}}}
    - {description: metered-star, nodes: 10, start: seed, duration: 400 s, measure.after: 100 s, measure.every: 9 s, network.loss: 2%,
       groups: {hub: {count: 1}, spokes: {count: 9, reaches: hub, data: 100 MB/month}}}
    - {description: hierarchy, start: cold, duration: 130 s, measure.after: 70 s, network.loss: 20%,
       faults: [{kind: crash, at: 90 s, nodes: 1 of east}],
       groups: {core: {count: 2}, east_hub: {count: 1, reaches: [core, east]}, west_hub: {count: 1, reaches: [core, west]},
                east: {count: 8, reaches: east_hub}, west: {count: 8, reaches: west_hub}}}
    # Sites
    - {description: two-sites, start: cold, network.latency: 1 ms, faults: *crash,
       topology: &two {kind: sites, remote: [{nodes: 8, latency: 20 ms, bandwidth: 64 kbit/s}]}}
    - {description: site-outage, network.latency: 1 ms, topology: *two, faults: [{kind: partition, at: 25 s, lasts: 20 s, site: 1}]}
    - {description: site-power-cut, network.latency: 1 ms, topology: *two,
       faults: [{kind: crash, at: 25 s, back_after: 20 s, nodes: "node12, node13, node14, node15, node16, node17, node18, node19"}]}
    - {description: cut-branches, nodes: 30, faults: [{kind: partition, at: 25 s, nodes: node2*, peers: node1*}]}
    - {description: one-bad-path, faults: [{kind: partition, at: 5 s, nodes: node03, peers: node1*}, {kind: crash, at: 45 s, nodes: node12}]}
    # Overlays
    - {description: regular, nodes: 40, start: cold, duration: 45 s, network.loss: 20%, topology: {kind: random-regular, degree: 8}}
    - {description: sparse, nodes: 30, start: cold, topology: {kind: barabasi-albert, attach: 1}}
    - {description: star, start: cold, topology: {kind: star}, faults: [{kind: crash, at: 35 s, nodes: node07}]}
    - {description: ring-crashes, nodes: 30, topology: {kind: ring}, faults: &ten [{kind: crash, at: 25 s, nodes: node0*}]}
    - {description: grid-crashes, nodes: 25, topology: {kind: grid}, faults: *ten}
    # Faults
    - {description: half-crash, faults: *ten}
    - {description: most-crash, faults: [{kind: crash, at: 25 s, nodes: 16}]}
    - {description: restarts, network.loss: 2%, faults: [{kind: leave, at: 25 s, nodes: node0*, back_after: 3 s}, {kind: crash, at: 45 s, nodes: node1*, back_after: 3 s}]}
    - {description: rejoin-lossy, network.loss: 20%, duration: 55 s, faults: [{kind: crash, at: 21 s, nodes: 1, back_after: 20 s}]}
    - {description: churn, network.loss: 2%, faults: [{kind: churn, at: 20 s, lasts: 30 s, per_minute: 12, down: 15 s, steady: false}]}
    - {description: partition, faults: [{kind: partition, at: 25 s, lasts: 20 s, nodes: 40%}]}
    - {description: starved, faults: [{kind: starve, at: 20 s, nodes: 2, blocked: 3 s, running: 1 s}]}
    - {description: partition-lossy, nodes: 30, duration: 65 s, faults: [{kind: partition, at: 22 s, lasts: 25 s, nodes: 40%}],
       network.loss: 20%, network.latency: {kind: uniform, low: 10 ms, high: 100 ms}}
    # Starts and joins. An alarm threshold makes each node's identity larger.
    - {description: join-after-outage, start: seed, duration: 55 s,
       faults: [{kind: partition, at: 20 s, lasts: 20 s, nodes: node1*}, {kind: join, at: 45 s, nodes: "node05, node06, node07"}]}
    - {description: mass-join, nodes: 50, start: seed, duration: 45 s, network.bandwidth: 64 kbit/s, metrics: &calm {cpu: {alarm: none}, memory: {alarm: 99.5}},
       groups: {first: {count: 20}, later: {count: 30}}, faults: [{kind: join, at: 21 s, nodes: later}]}
    - {description: half-distant, nodes: 60, start: cold, duration: 25 s, metrics: *calm,
       groups: {near: {count: 30}, far: {count: 30, latency: 300 ms}}}
    - {description: satellite-fleet, nodes: 60, start: cold, gossip.period: 10 s, duration: 100 s, measure.after: 50 s, measure.every: 9 s,
       metrics: *calm, network.loss: 1%,
       groups: {core: {count: 4}, ships: {count: 56, latency: 300 ms, bandwidth: 512 kbit/s, upload: 128 kbit/s}}}
    - {description: sites-start, nodes: 60, start: seed, gossip.period: 5 s, duration: 90 s, measure.after: 50 s, metrics: *calm,
       network.latency: 1 ms, topology: {kind: sites, remote: [{nodes: 30, latency: 40 ms, loss: 3%, bandwidth: 128 kbit/s}]}}
    - {description: sites-join, nodes: 60, start: seed, duration: 50 s, metrics: *calm, faults: [{kind: join, at: 21 s, nodes: 50%}],
       network.latency: 1 ms, topology: {kind: sites, remote: [{nodes: 15, latency: 300 ms, bandwidth: 256 kbit/s}, {nodes: 20, latency: 40 ms, bandwidth: 256 kbit/s}]}}
    - {description: rejoin-slow, nodes: 30, duration: 110 s, measure.after: 80 s, metrics: {cpu: {alarm: none}}, network.latency: 2 ms, network.bandwidth: 16 kbit/s,
       network.queue: 256 kB, faults: [{kind: crash, at: 20 s, nodes: 1, back_after: 30 s}]}
