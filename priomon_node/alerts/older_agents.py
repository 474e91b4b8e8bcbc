"""Keeps disk alerts consistent with agents before 0.3, which know one incident per machine and rule
instead of one per file system.

Such an agent sends "disk_full db-1" when the fullest file system of db-1 is full. While one is in
the cluster, or while that incident is open, current agents file one full file system under the same
key, so that it is not reported twice. Further full file systems get their own incidents, which
older agents never see.

Older agents do not report their file systems either. `query_fullest_disk` asks them over HTTP, so
that the alert can still name the disk.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container, Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from priomon_core.cluster.incidents import Incident, Subject
from priomon_core.errors import PriomonError
from priomon_core.formatting import format_quantity
from priomon_node import machines as view
from priomon_node.alerts.conditions import Finding
from priomon_node.alerts.lifecycle import Alert
from priomon_node.concurrency import Worker
from priomon_node.machines import Json, Machine

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.measure.samples import Machine as Measured
    from priomon_node.network.peers import PeerClient

QUERY_TIMEOUT_SECONDS = 3.0  # seconds; a notification waits for the answer


def has_older_agents(machines: Iterable[Machine]) -> bool:
    """Return whether any machine that has been heard runs a release before 0.3."""
    return any(
        machine.version and (machine.release or "0.1.").startswith(("0.1.", "0.2."))
        for machine in machines
    )


def machine_key(rule: str, node: str) -> str:
    """Return the key of a rule's incident for a whole machine."""
    return Incident(rule, Subject(node)).key


def use_machine_keys(
    found: Mapping[str, Finding],
    before: Mapping[str, Alert],
    reported: Container[str],
    is_mixed: bool,
) -> tuple[dict[str, Finding], dict[str, Alert]]:
    """Return the findings and the previous alerts under the keys that the whole cluster uses for
    them now.

    `reported` has the open incidents, and `is_mixed` says whether there are older agents.
    """
    groups: dict[str, dict[str, Finding]] = {}
    for key, finding in found.items():
        if finding.part is not None:
            groups.setdefault(machine_key(finding.rule.name, finding.node), {})[key] = finding
    findings, alerts = dict(found), dict(before)
    for shared_key, group in groups.items():
        unreported = {key: finding for key, finding in group.items() if key not in reported}
        previous = alerts.get(shared_key)
        if previous is not None and previous.state == "resolved" and shared_key not in reported:
            previous = None
        previous_key = None
        if previous is not None and previous.part is not None:
            previous_key = Incident(previous.rule.name, previous.part).key

        if previous_key in unreported:
            chosen = previous_key
        elif previous_key is not None and previous_key not in reported and shared_key in reported:
            # The incident's own file system is no longer full, and the others need incidents of
            # their own.
            continue
        elif unreported:
            chosen = max(unreported, key=lambda key: (unreported[key].value, key))
        else:
            continue

        if is_mixed or shared_key in reported:
            findings[shared_key] = findings.pop(chosen)
            if chosen in alerts:
                alerts[shared_key] = alerts.pop(chosen)
            elif previous_key not in (None, chosen):
                del alerts[shared_key]  # it was about another file system
        elif previous is not None and previous_key in (None, chosen):
            alerts[chosen] = alerts.pop(shared_key)
    return findings, alerts


async def query_fullest_disk(
    agent: Agent, machine: Measured, neighbours: PeerClient, node: str
) -> str:
    """Return a sentence about the fullest file system of a node, or an empty string if the node
    does not answer.
    """
    if node == agent.identity.name:
        return describe_fullest_disk(view.describe_capacity(machine)["storage"])
    identity = agent.replica.latest.current(node)
    url = None if identity is None else neighbours.url_of(identity)
    if url is None:
        return ""
    try:
        async with asyncio.timeout(QUERY_TIMEOUT_SECONDS):
            status = await Worker().call(partial(neighbours.get, url, "/v1/status", "machine"))
        return describe_fullest_disk(status["machine"]["storage"])
    except (PriomonError, OSError, LookupError, TypeError, ValueError):
        # TimeoutError is an OSError.
        return ""


def describe_fullest_disk(storage: Sequence[Json]) -> str:
    """Describe the fullest of the file systems that `view.describe_capacity` lists.

    Return an empty string if there is none.
    """
    worst = max(
        (disk for disk in storage if disk["size_bytes"]),
        key=lambda disk: float(disk["percent"]),
        default=None,
    )
    if worst is None:
        return ""
    used, size = worst["used_bytes"], worst["size_bytes"]
    left = (
        f"{format_quantity(size - used, 'B')} free"
        if 100 * used / size > worst["percent"] - 1
        else "it is running out of inodes"
    )
    return f"{worst['path']} is {worst['percent']:.0f} % full: {left}."
