"""Changes checks and heartbeats through a plan, for tests that have only a part of an agent."""

from dataclasses import replace

from priomon_monitor.checks.section import CheckSection
from priomon_monitor.configuration.service import Configuration
from priomon_monitor.heartbeats.section import HeartbeatSection


def put_check(catalog, definition):
    """Add or replace a check, and return it as stored."""
    configuration = Configuration(catalog.entries._agent, lambda: [CheckSection(catalog)])
    configuration.change("checks", [catalog.prepare(definition)])
    return catalog.get(definition.name)


def pause_check(catalog, name, paused):
    return put_check(catalog, replace(catalog.get(name), paused=paused))


def put_heartbeat(service, fields):
    """Add or replace a heartbeat, and return it."""
    section = HeartbeatSection(service)
    heartbeat = section.parse(fields["name"], fields)
    Configuration(service._agent, lambda: [section]).change("heartbeats", [heartbeat])
    return heartbeat
