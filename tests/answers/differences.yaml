# The answers that a release changes on purpose, against the release before it. An entry has:
#
# agents, explanations, fleets, simulations: patterns for the paths that compare.py prints, by program
# reason: why these answers change
# changelog: words from the release's entry in CHANGELOG.md

0.14.0:
  - simulations: [defaults.metrics.*.filter, defaults.gossip.sealed, defaults.detection.detector]
    reason: A scenario without `defaults` has the settings of installed agents.
    changelog: "For the former results, add `defaults: simulator`"
  - simulations: [alarms with sample_every.*]
    reason: Nodes check their alarms between samples, also if `sample_every` is set.
    changelog: Setting `sample_every` no longer turns off the checks of alarms
  - simulations:
      - "*.age_seconds.p[59][09]"
      - "*.error.*.*"
      - "*.error_in_bounds.*.*"
      - "*.settled_error_in_bounds.*.*"
      - "*.within_bound.share"
      - "*.within_bound.by_metric.*"
      - "*.lag_seconds_by_class.*"
      - "*.worst_lag.*"
    fleets:
      - groups with *.worst_lag.*
      - groups with *.node_groups.*.lag_seconds.o*
      - groups with *.view.*.lag_as_*_seconds
      - export.*.[78]
    reason: These figures come from spot checks at random moments, and no longer from the probes.
    changelog: Probes could always see the same phase of a round
  - simulations: ["*.lower_bound_bytes_per_node_per_second"]
    reason: The figure was no lower bound, and has another name.
    changelog: no longer has `lower_bound_bytes_per_node_per_second`
  - simulations: [low priority.*]
    reason: A low-priority metric that rises or falls steadily is published without delay.
    changelog: The default filter delayed a low-priority metric
  - simulations: [generators in a run.custom_measures.own draw.*]
    reason: A single run seeds a module's generator, as the runs of a sweep do.
    changelog: your modules' generators from its own seed
  - fleets: [joins by share]
    reason: Two joins of 50% bring in all nodes.
    changelog: The share of a `join` refers to all nodes
  - fleets: [baselines of budgets]
    reason: Each point's baseline keeps that point's budget.
    changelog: is now each point without its filters
  - simulations: [strategy tree.*, own filter.start_up.bytes_per_node]
    reason: The tree starts with fewer greetings, so these runs lose other datagrams.
    changelog: A site behind a slow line usually starts in seconds
