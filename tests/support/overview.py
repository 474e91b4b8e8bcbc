"""Builds an agent's whole overview, as a page gets it first."""

from priomon_monitor.overview.machines import OverviewTracker


def build_overview(agent, notices, exempt=()):
    _, overview = OverviewTracker().changes_since(0, agent, notices, exempt)
    return overview
