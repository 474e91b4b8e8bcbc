"""Names that people wrote for an earlier release, and what has taken their place.

A former name works like the present one beside it. Where nothing does the same any more, a sentence
says what to do instead: that is `Removed`. So scripts, settings files and dashboards outlive the
release that they were written for. Whoever renames or removes a setting, a verb, an option, a path
of the HTTP API or a series at /metrics adds a line here.
"""

from __future__ import annotations


class Removed(str):
    """What to do instead of using a former name, as a sentence without its end."""

    __slots__ = ()


LAB_AGENT = Removed("experiments need an agent that was started with `priomon lab agent`")

SETTINGS: dict[str, str] = {"experiment": LAB_AGENT}
"""Settings, and with them options of `run` and variables: `--experiment` and `PRIOMON_EXPERIMENT`.
"""

SUBCOMMANDS: dict[str, str] = {
    "members": "nodes",  # with --json it prints the list of /v1/nodes, as it did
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
"""Percentages of people's own metrics have a former name too: priomon_node_NAME_percent, and
_milliseconds for times.
"""
