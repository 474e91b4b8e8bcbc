# What the last release offered, and the current one no longer does. An entry has:
#
# changelog: words from its line under "When you upgrade" in CHANGELOG.md
# gone:      patterns for the names that the tests miss, by the kind that their failure names
# rewrite:   the upgrade step for the manual's examples and commands, as {old text: new text}
#
# The tests fail on a break that is not listed, and on a listed one that breaks nothing.

- changelog: The commands `priomon-node` and `priomon-sim` are gone
  gone:
    commands: [priomon-node, priomon-sim]

- changelog: The extras `node` and `sim-plain` are gone
  gone:
    extras: [node, sim-plain]

- changelog: The option `--experiment` is refused
  gone:
    verbs: ["* --experiment"]

- changelog: "`priomon.plugins.Means` is gone"
  gone:
    public: [priomon.plugins.Means]

- changelog: The Prometheus series whose `HELP` line in 0.13.0 says "Former name of"
  gone:
    series:
      - priomon_up
      - priomon_state
      - priomon_age_seconds
      - priomon_info
      - priomon_node_*_percent
      - priomon_agent_uptime_seconds
      - priomon_agent_samples_failed_total
      - priomon_agent_datagrams_*_total
      - priomon_agent_bytes_*_total
      - priomon_agent_socket_errors_total
      - priomon_agent_dropped_total
      - priomon_agent_noticed_total
      - priomon_agent_news_total
      - priomon_agent_queued

- changelog: A new summary no longer has `lower_bound_bytes_per_node_per_second`
  gone:
    summary: [lower_bound_bytes_per_node_per_second]
