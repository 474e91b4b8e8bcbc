"""Follows the machines of a cluster, and reads only those that have changed."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set

from priomon_core.metrics import ABSENT
from priomon_node.agent import Agent
from priomon_node.cluster.machines import (
    Machine,
    Machines,
    absent_machines,
    collect_machines,
    read_liveness,
    read_machine,
)


class MachineTracker:
    """The result of `collect_machines` for `agent`. Its mappings are replaced, never modified.

    Most updates concern metrics that the reader does not need. A record is not rebuilt for those,
    so its version and its values of such metrics may be old.
    """

    def __init__(self, agent: Agent) -> None:
        self.by_key: Machines = {}
        self.by_name: Mapping[str, Machine] = {}
        self.member_changes = 0
        """Grows whenever anything but the machines' values and status may have changed."""
        self._agent = agent
        self._members: object = None
        self._versions: list[int] = []  # by slot of the replica
        self._slots: dict[str, int] = {}  # by name
        self._with_new_status = agent.node.stores.status.table.watch_machines()

    def update(self, ignored_metrics: Set[str], exact: Set[str], now: int) -> None:
        """Bring the records up to date. Nothing is ignored for the machines named in `exact`."""
        versions = list(self._agent.replica.versions)
        is_known = list(map(bool, versions))
        members = self._describe_members(now), is_known, ignored_metrics
        if members != self._members:
            self._read_all()
        else:
            slots = [
                slot
                for slot, (old, new) in enumerate(zip(self._versions, versions, strict=True))
                if old != new and not self._may_ignore(slot, old, new, ignored_metrics)
            ]
            names = exact | self._with_new_status
            slots += [self._slots[name] for name in names if name in self._slots]
            if slots:
                self._read(slots, now)
        self._members, self._versions = members, versions
        self._with_new_status.clear()

    def _describe_members(self, now: int) -> object:
        """Return a value that changes whenever a machine comes, goes or changes its state."""
        agent, latest = self._agent, self._agent.replica.latest
        peers = () if agent.detection is None else agent.detection.membership.peer_states
        slots = (slot for slot in map(latest.find, peers) if slot is not None)
        states = {
            slot: read_liveness(agent, slot, now) for slot in slots if agent.replica.versions[slot]
        }
        absent = list(absent_machines(agent, self.by_key))
        return latest.layout, latest.identity_changes, states, absent

    def _may_ignore(self, slot: int, old: int, new: int, ignored_metrics: Set[str]) -> bool:
        """Return whether only ignored metrics have changed, and none has lost or gained a value."""
        values = self._agent.replica.values
        machine = self.by_key.get(values.keys[slot])
        if machine is None or new < old:
            return False
        metrics = values.identity(slot).metrics
        for index, level in values.changes(slot, old, new):
            name = metrics[index].name
            before = machine.readings.get(name)
            if name not in ignored_metrics or before is None or max(level, before.level) >= ABSENT:
                return False
        return True

    def _read_all(self) -> None:
        self.by_key = collect_machines(self._agent, self.by_key)
        self.by_name = {machine.name: machine for machine in self.by_key.values()}
        slots = enumerate(self._agent.replica.values.keys)
        self._slots = {self.by_key[key].name: slot for slot, key in slots if key in self.by_key}
        self.member_changes += 1

    def _read(self, slots: Iterable[int], now: int) -> None:
        by_key, by_name = dict(self.by_key), dict(self.by_name)
        for slot in slots:
            key = self._agent.replica.values.keys[slot]
            if key in by_key and (machine := read_machine(self._agent, slot, by_key[key], now)):
                by_key[key] = machine
                if self._slots[machine.name] == slot:  # another generation may have the name
                    by_name[machine.name] = machine
        self.by_key, self.by_name = by_key, by_name
