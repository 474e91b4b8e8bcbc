"""Faults that can be injected into the agent, to show that the judge finds them.

Release 0.2.0 had the first three. The last one needs --checks.
"""

from unittest.mock import patch

from priomon_core.shared.stores import Stores
from priomon_node import machines
from priomon_node.alerts.evaluator import AlertEvaluator
from priomon_node.alerts.service import Alerting
from priomon_node.checks.connectivity import Connectivity, ConnectivityTester

SHARED_TABLE_ENTRIES = 24  # 1,024 in release 0.2.0; smaller here, so that a short run fills it


def shared_table():
    """Give all stores one shared size limit, and silently drop sender leases once it is reached."""
    create = Stores.__init__

    def create_with_shared_limit(stores, *args, **kwargs):
        create(stores, *args, **kwargs)
        put = stores.leases.put

        def put_if_room(*args, **kwargs):
            entries = len(stores.config) + len(stores.members) + len(stores.incidents)
            if entries < SHARED_TABLE_ENTRIES:
                put(*args, **kwargs)

        stores.leases.put = put_if_room

    return [patch.object(Stores, "__init__", create_with_shared_limit)]


def forgotten_on_restart():
    """Make an agent resolve only the alerts that it has seen fire since it started."""
    incident_states = AlertEvaluator.incident_states

    def states_of_seen_alerts(evaluator):
        return {
            key: state
            for key, state in incident_states(evaluator).items()
            if key in evaluator.alerts or key.startswith("down ")
        }

    return [
        patch.object(AlertEvaluator, "incident_states", states_of_seen_alerts),
        patch.object(Alerting, "restore", lambda *_: None),
    ]


def fullest_disk_only():
    """Make alerting consider only the fullest file system of each machine."""
    read = machines.read_filesystems

    def read_fullest(status, machine):
        return sorted(read(status, machine), key=lambda filesystem: filesystem.percent)[-1:]

    return [patch.object(machines, "read_filesystems", read_fullest)]


def no_connectivity_test():
    """Make a machine blame the target for every probe that gets no answer."""

    async def assume_connected(*_):
        return Connectivity.CONNECTED

    return [patch.object(ConnectivityTester, "test", assume_connected)]


FAULTS = {
    fault.__name__: fault
    for fault in (shared_table, forgotten_on_restart, fullest_disk_only, no_connectivity_test)
}
