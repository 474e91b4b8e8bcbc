# The answers that each release changes on purpose.
#
# agents, explanations, fleets, simulations: patterns for the paths that compare.py prints, by program
# changelog: words from the release's entry in CHANGELOG.md

0.13.0:
  - simulations: [strategy rumor.*]
    reason: Without a detector, rumor sent empty probes that nothing read.
    changelog: sends no probes without a failure detector

  - simulations: [strategy tree.*, own filter.*]
    reason: These runs use the tree, whose starts and pushes have another timing.
    changelog: The protocol's timing has changed

  - simulations: [healed partition.agreement.seconds, healed partition.detection.cut_off_deaths.*]
    reason: Failure detection probes differently, and this partition of 4 s ends near a timeout.
    changelog: The protocol's timing has changed

0.12.0:
  - simulations: [strategy tree.*, own filter.*, run.start_up.bytes_per_node]
    reason: These runs use the tree under loss, whose new links and requests now survive a lost datagram.
    changelog: a new link repairs losses even if its acceptance was lost

  - fleets: ["machines with groups' names.*"]
    reason: The group db replayed the web servers, because only exact names chose a machine.
    changelog: recorded machines that have its name and a number

  - fleets: [baselines of budgets]
    reason: A group's budget is a setting of the protocol, as the scenario's own is, so a saving must include it.
    changelog: differ only in a group's `metrics` or `data` share a baseline

  - simulations:
      - "*.truth.*"
      - alarms*.count
      - alarms*.in_time
      - alarms*.in_warmup
      - alarms*.reaction_seconds.*
      - "*: accuracy.*"
      - "*: reaction time*"
      - followed*spike.values
    reason: A row of the workload now begins at a random moment between two samples.
    changelog: varies from change to change

0.11.0:
  - simulations: [network churn.busiest_node_bytes_per_second]
    reason: The busiest node of this run was down for a while.
    changelog: rate counts its own uptime

  - simulations: [alarms*.in_time, alarms*.reaction_seconds.count]
    reason: In these runs, two alarms were over before a node saw them.
    changelog: got only the all-clear

  - simulations: [own strategy at a long period.*]
    reason: This run has a crash in its first eight rounds, and now leaves out its warm-up.
    changelog: An early fault no longer cancels the warm-up

  - simulations: [strategy tree.*, own filter.*, run.*]
    reason: These runs use the tree, whose nodes search more often at the start, and so form another tree.
    changelog: A start costs about 2 kB more per node

0.10.0:
  - simulations:
      - "*.start_up.bytes_per_node"
      - process.node_totals.?.bytes_*
      - own strategy at a long period.bytes_per_node_per_second
      - comparison.rows.[89].after
    reason: A node introduces itself with its release, and "0.10.0" has one more character.
    changelog: introduction is one byte longer

  - simulations: [low priority.*]
    reason: This run lasts 3 min, and its counts now leave out a much shorter warm-up.
    changelog: ends at most 20 rounds after convergence

0.9.0:
  - simulations: [process.node_totals.*.bytes_*, process.failures.0.seconds_to_all]
    reason: This run has a sparse overlay, on which each node now also probes its successor.
    changelog: a sparse overlay sends a few percent more

0.8.0:
  - simulations:
      - strategy tree.start_up.bytes_per_node
      - strategy tree.*lag_seconds*
      - strategy tree.bytes_per_node_per_second
      - strategy tree.busiest_node_bytes_per_second
      - strategy tree.messages_per_node_per_second
      - strategy tree.redundancy
      - strategy tree.lost.loss
      - strategy tree.loss
      - strategy tree.delivery.*
      - strategy tree.dissemination_seconds_by_class.*
      - strategy tree.*.reaction_seconds.*
      - strategy tree.truth*.accuracy
      - strategy tree.truth*.beyond_bound.*
      - strategy tree.within_bound.*
      - strategy tree.*error*
    reason: This run loses datagrams, and the tree now repairs a loss with fewer messages.
    changelog: packet loss costs less traffic

  - simulations: [alarms.reaction_seconds.*]
    reason: Without `sample_every`, nodes check their thresholds between samples.
    changelog: An alarm no longer waits for the gossip period

  - simulations: [machines with other times.0]
    reason: 0.7.0 replayed values that were recorded at the same moment six seconds apart.
    changelog: Machines that were recorded together

  - simulations: [headlines without delivery.bandwidth saving]
    reason: 0.7.0 reported a saving for a run that lost every datagram.
    changelog: A run in which most updates never arrive has no bandwidth saving

0.7.0:
  - agents: ["GET /v1/alerts.rules.?.keys"]
    reason: The list of a rule's keys has a new one.
    changelog: sets the value at which an alert ends

  - simulations:
      - strategy tree.start_up.*
      - strategy tree.*error*
      - own filter.*
      - low priority.*
      - process.node_totals.?.bytes_*
      - run.start_up.*
      - run.*bytes_per*
      - run.published.*
      - run.filtered.*
      - run.priorities.*
      - tune.best.measures.bytes_per_node
    reason: A sample reads the row of its moment, and no longer the row after the previous sample.
    changelog: The workload is a function of time

  - simulations: [strategy tree.*bytes_per*, "process.node_totals.?.*_lag_seconds"]
    reason: These runs use the tree, whose nodes now send other messages to repair a loss.
    changelog: with their parent

0.6.0:
  - agents: [pick by heat, pick by pinned, pick by runq]
    reason: 0.5.0 took low-priority values up to five bounds apart for a tie, against its guide.
    changelog: treats only values within one bound as equal

  - agents:
      - GET /v1/nodes.nodes.?.metrics.heat.low
      - GET /v1/nodes.nodes.?.metrics.heat.high
      - GET /v1/nodes.nodes.?.metrics.pinned.low
      - GET /v1/nodes.nodes.?.metrics.pinned.high
      - GET /v1/nodes.nodes.?.metrics.runq.low
      - GET /v1/nodes.nodes.?.metrics.runq.high
      - GET /v1/overview.nodes.?.values.[457].[12]
    reason: The range still contains the true value, and is as narrow as in 0.4.0 for a steady one.
    changelog: narrows to one bound within a minute

  - simulations: [low priority.*]
    reason: With a bound of 2, a change by a factor of 30 could wait, which is not a moderate one.
    changelog: by a factor of four on a log scale never waits

  - simulations: [plot.λ.0, plot.lost.0, plot.delay < 1 s.0]
    reason: 0.5.0 drew another measure with a similar name.
    changelog: The exact name of a measure always selects that measure

  - simulations: [tune.agent.detector]
    reason: The simulator's default kept real agents from noticing dead machines.
    changelog: no longer turns the agents' failure detection off

  - agents: [GET /v1/alerts.rules.*.keys]
    reason: The keys that a rule on a metric accepts now include `average`.
    changelog: with `--average`

  - simulations: [slow clocks.*]
    reason: Each node without a replica had one round too many when its clock slowed down.
    changelog: no longer has an extra round

  - simulations: [transfers on a narrow line.*]
    reason: Each connection now has its own window, which changes how transfers share a line.
    changelog: a slow or dead peer does not hold up the others

  - simulations: [transfers and a crash.*]
    reason: A transfer ends when one of its ends stops, as a real connection does.
    changelog: A reliable message is lost if its receiver stops during the transfer

  - simulations: [rumour and a crash.custom_measures.informed.*]
    reason: A node that is down cannot be informed, so the share could never reach 100%.
    changelog: Rumours no longer count nodes that are down

  - simulations:
      - strategy tree.*
      - own filter.*_seconds*
      - own filter.delivery.*
      - run.*_seconds*
      - run.delivery.*
      - tune.best.measures.lag_p99
    reason: These runs use the tree, whose nodes now push at other times.
    changelog: keeps in step with its root

  - simulations:
      - own filter.*bytes_per*
      - process.node_totals.?.bytes_*
      - run.*bytes_per*
      - tune.best.measures.bytes_per_node
    reason: These runs use the tree, whose pushes are smaller, and are repeated on lossy links.
    changelog: an update takes about 40% fewer bytes

  - simulations: ["*.prototype_in_our_codec_bytes_per_node_per_second"]
    reason: This step of a saving assumed full, unencrypted datagrams, unlike the run itself.
    changelog: pays the same headers and encryption
