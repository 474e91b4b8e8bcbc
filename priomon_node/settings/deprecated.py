"""Names from earlier releases, and their replacements.

A deprecated name keeps working like its replacement. If nothing replaces it, a `Removed` message
says what to do instead. This keeps scripts, settings files and dashboards working across upgrades.
Add an entry here whenever you rename or remove a setting, subcommand, option, HTTP path or
Prometheus series.
"""

from __future__ import annotations


class Removed(str):
    """A message that says what to do instead of using a removed name. Omit the final full stop."""

    __slots__ = ()


LAB_AGENT = Removed("experiments need an agent that was started with `priomon lab agent`")

SETTINGS: dict[str, str] = {"experiment": LAB_AGENT}
"""Each entry also covers the matching flag and environment variable (`PRIOMON_EXPERIMENT`)."""

SUBCOMMANDS: dict[str, str] = {
    "members": "nodes",  # with --json, it still prints the list from /v1/nodes
    "state": "show",
    "cluster": "lab cluster",
    "orchestrate": "lab orchestrate",
    "record": "lab record",
}

PATHS: dict[str, str] = {
    "/v1/state": "/v1/nodes",
    "/v1/telemetry": Removed("/v1/nodes has the values, and /v1/status the counters"),
    "/v1/experiment": LAB_AGENT,
}

SERIES: dict[str, str] = {
    "priomon_up": "priomon_node_up",
    "priomon_state": "priomon_node_state",
    "priomon_age_seconds": "priomon_node_age_seconds",
    "priomon_info": "priomon_node_info",
    "priomon_node_cpu_percent": "priomon_node_cpu_ratio",
    "priomon_node_memory_percent": "priomon_node_memory_ratio",
    "priomon_node_storage_percent": "priomon_node_storage_ratio",
    "priomon_agent_uptime_seconds": "process_start_time_seconds",
    "priomon_agent_samples_failed_total": "priomon_agent_failed_samples_total",
    "priomon_agent_datagrams_sent_total": "priomon_agent_sent_datagrams_total",
    "priomon_agent_bytes_sent_total": "priomon_agent_sent_bytes_total",
    "priomon_agent_datagrams_received_total": "priomon_agent_received_datagrams_total",
    "priomon_agent_bytes_received_total": "priomon_agent_received_bytes_total",
    "priomon_agent_socket_errors_total": "priomon_agent_unsent_datagrams_total",
    "priomon_agent_dropped_total": "priomon_agent_dropped_datagrams_total",
    "priomon_agent_noticed_total": "priomon_agent_noticed_events_total",
    "priomon_agent_news_total": "priomon_agent_received_updates_total",
    "priomon_agent_queued": "priomon_agent_waiting_events",
}
"""Custom metrics have deprecated names too: priomon_node_NAME_percent and _milliseconds."""
