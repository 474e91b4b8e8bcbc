"""Attaches the code for earlier releases to an agent's alerting."""

from functools import partial

from priomon_monitor.alerts.compat.disk_queries import DiskQueries, query_fullest_disk
from priomon_monitor.alerts.service import Alerting
from priomon_node.run import Program


def attach(program: Program, alerting: Alerting) -> None:
    """Ask older agents for their full disks, and take over the alerts of earlier releases."""
    query = partial(query_fullest_disk, program.agent, program.samples.machine, program.peer_client)
    disk_queries = DiskQueries(alerting.evaluator, query)
    alerting.dispatcher.before_send = disk_queries.refresh
    program.lifecycle.tasks["full disks"] = disk_queries.run
    program.lifecycle.periodic_checks["alerts of earlier releases"] = alerting.upgrade.poll
