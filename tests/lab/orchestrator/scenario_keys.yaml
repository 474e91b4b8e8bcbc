# The effect of every key of a scenario on a live run with an emulated network.
# test_scenario_keys.py fails for a key that is missing here, or whose example has another effect.
#
# Each example changes one key of `base`, after the changes in `given`:
#   applied: the agents get other assignments
#   noted: they do not, and the run says so
#   refused: the run does not start

base:  # with six nodes, unless it is given groups
  defaults: simulator
  duration: 8 s
  detection: {detector: swim}
  workload: {kind: synthetic, every: 250 ms}
  metrics: {memory: {alarm: 90}}
  faults: [{at: 2 s, kind: crash, nodes: 2}]

# The orchestrator applies these with the simulator's own code, and agents need not know them.
orchestrator: [name, description, plots, sweep, stored_format, measured, measure.after, measure.spread_origins, measure.alarm_within, measure.deadline, measure.follow]

# Sections with these names become one object, which the simulator and the live run share: rows of
# values, a graph, a distribution or a model of links. Their keys need no examples of their own.
whole: [workload, topology, regions, latency, loss, reorder, lifetime, conditions, links, plots, sweep]

examples:
  - applied:
      seed: 2
      fault_seed: 5
      workload_seed: 5
      nodes: 7
      duration: 9 s
      defaults: agent
      filter: none
      data: 10 MB/month
      queries: {rate: 5}
      workload: none
      topology: ring
      sample_every: 2 s
      alarm_every: 100 ms
      metrics.cpu.signed: true
      metrics.network.enabled: false
      metrics.network.unit: x
      metrics.network.bound: 3
      metrics.network.priority: low
      metrics.network.scale: linear
      metrics.network.floor: 5
      metrics.network.silence: 3 s
      metrics.network.lasting_error: 2 s
      metrics.network.alarm: 900000
      metrics.network.jump: 9
      metrics.network.average: true
      metrics.network.filter: none
      gossip.strategy: rumor
      gossip.period: 2 s
      gossip.fanout: 2
      gossip.sealed: true
      gossip.datagram_limit: 1000 B
      gossip.burst: 3
      gossip.settling: 9
      gossip.ageing: 77 s
      gossip.flushes: 3
      gossip.repair: 4
      gossip.hot: 3
      gossip.degree: 3
      detection.detector: phi
      detection.probe_timeout: 300 ms
      detection.indirect_probes: 1
      detection.suspicion: 4
      detection.longest_suspicion: 9
      detection.retransmissions: 9
      detection.phi_threshold: 3
      detection.heartbeat: 7 s
      detection.failures: 9
      detection.reconnect: 7 s
      detection.tombstone: 777 s
      detection.suspicion_unit: 2 s
      network.latency: 9 ms
      network.loss: 1%
      network.bandwidth: 1 Mbit/s
      network.burst: 2 kB
      network.duplicate: 1%
      network.reorder: {share: 1%, extra: 1 ms}
      network.links: [{from: node1, to: node2, loss: 5%}]
      network.regions: regions.csv
      measure.every: 700 ms
      measure.spread_every: 50 ms
      faults.0.at: 3 s
      faults.0.nodes: 3
      faults.0.back_after: 1 s
      faults.0.kind: leave
      start: seed
    noted:
      network.tcp: true
      shared_state: isolated
      measure.custom_after: 3 s
      filter_parameters: {a: 1}
      metrics.cpu.filter_parameters: {a: 1}
    refused:
      start: known
      together: true
      older: node1
      network.routers: [node1]
      gossip.strategy: demon
      gossip.step: 10 ms
      gossip.parameters: {a: 1}

  - given: {detection.detector: "examples.impatient:Impatient"}
    applied:
      detection.parameters: {periods: 3}

  - given: {data: {budget: 10 MB/month}, queries: {rate: 5}}
    applied:
      data.budget: 20 MB/month
      data.nodes: node1
      queries.rate: 6
      queries.level: all
      queries.targets: node1
      queries.from: node1
      queries.deadline: 1 s
      queries.after: 1 s
  - noted: {queries: {rate: 100000}}

  - given: {network: {bandwidth: 1 Mbit/s, groups: [{nodes: node1, bandwidth: 2 Mbit/s}]}}
    applied:
      network.queue: 3 kB
      network.groups.0.nodes: node2
      network.groups.0.bandwidth: 3 Mbit/s
      network.groups.0.upload: 3 Mbit/s
  - given: {network.bandwidth: 1 Mbit/s}
    refused: {topology: {kind: star, role: underlay}}
  - given: {topology: {kind: star, role: underlay}}
    refused:
      network.links: [{from: node0, to: node1, bandwidth: 1 Mbit/s}]
      faults.0: {at: 1 s, kind: degrade, nodes: node1, conditions: {bandwidth: 1 Mbit/s}}

  - given: {faults: [{at: 1 s, kind: crash, nodes: node1}, {at: 2 s, kind: restart, nodes: node1}]}
    applied: {faults.1.at: 3 s}
  - given: {faults.0.kind: leave}
    applied: {faults.0.removed: true}
  - given: {faults.0.kind: join}
    applied: {faults.0.at: 3 s}
  - given: {faults.0.kind: pause}
    applied: {faults.0.lasts: 1 s}
  - given: {faults.0: {at: 1 s, kind: starve, nodes: 1, blocked: 1 s, running: 1 s}}
    applied: {faults.0.blocked: 2 s, faults.0.running: 2 s}
  - given: {faults.0: {at: 1 s, kind: partition, nodes: node1}}
    applied: {faults.0.peers: node2, faults.0.direction: in}
  - given: {faults.0: {at: 1 s, kind: degrade, nodes: node1, conditions: {loss: 5%}}}
    applied: {faults.0.conditions: {latency: 5 ms}}
  - given: {topology: {kind: star, role: underlay}, faults.0: {at: 1 s, kind: partition, edge: [node0, node1]}}
    applied: {faults.0.edge: [node0, node2]}
  - given: {topology: {kind: sites, remote: [{nodes: 2}, {nodes: 2}]}, faults.0: {at: 1 s, kind: partition, site: 1}}
    refused: {faults.0.site: 2}  # sites need a kernel network
  - given: {faults.0: {at: 1 s, kind: churn, per_minute: 60, down: 1 s}}
    applied: {faults.0.per_minute: 90, faults.0.leave: 100%, faults.0.down: 2 s}
  - given: {faults.0: {at: 0 s, kind: churn, lifetime: 3 s, down: 2 s}}
    applied: {faults.0.lifetime: 2 s, faults.0.steady: false}
  - given: {faults.0: {at: 1 s, kind: skew, nodes: 1, rate: 1.1}}
    applied: {faults.0.rate: 1.2}
  - given: {faults.0: {at: 1.1 s, kind: spike, nodes: 1, metric: cpu, value: 99, lasts: 1 s}}
    applied: {faults.0.metric: memory, faults.0.value: 98, faults.0.exact: false}

  - given: {groups: {hubs: {count: 2}, shops: {count: 4, bandwidth: 1 Mbit/s, latency: 5 ms}}}
    applied:
      groups.shops.latency: 9 ms
      groups.shops.loss: 5%
      groups.shops.bandwidth: 2 Mbit/s
      groups.shops.upload: 2 Mbit/s
      groups.shops.data: 10 MB/month
      groups.shops.workload: {kind: synthetic, every: 250 ms, cpu: {model: constant, value: 5}}
      groups.shops.count: 5
      groups.shops.metrics.cpu.priority: low
      groups.shops.metrics.cpu.silence: 3 s
      groups.shops.metrics.cpu.jump: 30
      groups.shops.reaches: [hubs]
    refused:
      groups.shops.nat: each
  - given: {groups: {hubs: {count: 2}, shops: {count: 4, latency: 5 ms}}}
    applied: {groups.shops.line: shared}
