"""Attaches the code for earlier releases to an agent's alerting."""

from functools import partial

from priomon_monitor.alerts.compat.disk_queries import DiskQueries, query_fullest_disk
from priomon_monitor.alerts.compat.older_evaluators import describe_older_evaluators
from priomon_monitor.alerts.compat.older_senders import describe_older_senders
from priomon_monitor.alerts.compat.upgrade import Upgrade
from priomon_monitor.alerts.service import Alerting
from priomon_node.run import Program


def attach(program: Program, alerting: Alerting) -> None:
    """Ask older agents for their full disks, warn about them, and take over their alerts."""
    query = partial(query_fullest_disk, program.agent, program.samples.machine, program.peer_client)
    disk_queries = DiskQueries(alerting.evaluator, query)
    alerting.dispatcher.before_send = disk_queries.refresh
    program.lifecycle.tasks["full disks"] = disk_queries.run

    alerting.shared_config.channel_checks.append(describe_older_senders)
    alerting.shared_config.rule_checks.append(describe_older_evaluators)

    upgrade = Upgrade(program.agent, alerting.evaluator, alerting.dispatcher)
    if alerting.saved_backlogs is not None:
        upgrade.backlogs = alerting.saved_backlogs
        upgrade.end_resolved_episodes()
    program.lifecycle.periodic_checks["alerts of earlier releases"] = upgrade.poll
