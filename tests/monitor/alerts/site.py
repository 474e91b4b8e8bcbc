"""Shorthands for tests in which the memory or the disks of the machine n1 fill up."""

from priomon_core.shared.filesystems import get_filesystems
from priomon_node.settings.values import RawValue
from tests.support.programs import ALERTS, Cluster

NAMES = ("n0", "n1", "n2")
QUICK = {"disk_full": {"for": "5s"}, "memory_full": {"for": "5s"}}


def raw_value(value):
    if isinstance(value, dict):
        return RawValue({key: raw_value(each) for key, each in value.items()}, "test")
    return RawValue(
        [raw_value(each) for each in value] if isinstance(value, list) else value, "test"
    )


def channels_in_use(cluster):
    """Return the names of each agent's channels."""
    return {host.name: list(map(str, host.dispatcher.channels)) for host in cluster.running}


class Site(Cluster):
    def __init__(self, features=ALERTS):
        super().__init__(features, alerts=QUICK)

    @property
    def titles(self):
        return self.channel.titles

    def set_memory(self, percent, name="n1"):
        self[name].hardware.set_memory(percent)

    def set_disks(self, **percents):
        """Mount these file systems beside the root, and wait until n1 has measured them."""
        disks = {"/": 10} | {f"/{name}": percent for name, percent in percents.items()}
        self["n1"].hardware.set_disks(disks)
        status = self["n1"].agent.node.stores.status

        def is_published():
            return {each.mount: each.percent for each in get_filesystems(status, "n1")} == disks

        self.until(is_published, 30)
