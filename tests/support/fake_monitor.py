"""The monitor's components for the fake program of fake_agent.py."""

from __future__ import annotations

from types import SimpleNamespace

from priomon_core.shared.busiest import read_busiest
from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.shared_config import SharedConfig
from priomon_monitor.assembly import Monitor
from priomon_monitor.checks.service import CheckService
from priomon_node.cluster.machine_status import describe_busiest
from priomon_node.network.keys import Key, Keyring
from priomon_node.probes.guard import NetworkPolicy
from priomon_node.settings.channels import Channel
from priomon_node.settings.rules import BUILT_IN_RULES as RULES


def add_monitor(program, channels, log):
    """Add alerting that notifies `channels`, checks and health to a fake program."""
    agent = program.agent
    keyring = Keyring((Key(b"k" * 32),))
    alerts = program.alerts = AlertEvaluator(agent, RULES, log.report)
    alerts.evaluate()
    program.dispatcher = Dispatcher(agent, alerts, [*map(Channel.parse, channels)], log, str)
    program.shared = SharedConfig(agent, alerts, program.dispatcher, lambda: keyring)
    program.checks = CheckService(agent, alerts, lambda: keyring, NetworkPolicy())
    program.history = program.heartbeats = None

    async def describe_recorded_busiest(machine):
        return describe_busiest(read_busiest(agent.node.stores.status, machine))

    program.inventory = SimpleNamespace(
        busiest=SimpleNamespace(describe=describe_recorded_busiest),
        containers=SimpleNamespace(list_own=list),
    )


def fake_monitor(program):
    """Return a monitor whose services are the parts of a `FakeProgram`."""
    alerting = SimpleNamespace(
        evaluator=program.alerts, dispatcher=program.dispatcher, shared_config=program.shared
    )
    names = "history", "recordings", "checks", "heartbeats", "job_output", "inventory", "renamer"
    return Monitor(program, alerting=alerting, **{name: getattr(program, name) for name in names})
