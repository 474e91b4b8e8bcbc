"""Keeps disk alerts consistent in a cluster with agents before 0.3.

Those agents have one incident per machine and rule, not one per file system. They send "disk_full
db-1" when the fullest file system of db-1 is full. While such an agent is in the cluster, or while
that incident is open, current agents report one full file system under the same key, so that it is
not sent twice. Further full file systems get their own incidents, which older agents never see.

Older agents do not publish their file systems either. `query_fullest_disk` asks them over HTTP, so
that the alert can still name the disk.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from functools import partial

from priomon_core.cluster.incidents import FILESYSTEM, Incident, Subject
from priomon_core.errors import PriomonError
from priomon_core.formatting import format_quantity
from priomon_node.agent import Agent
from priomon_node.alerts.conditions import Finding
from priomon_node.alerts.lifecycle import Alert
from priomon_node.concurrency import Worker
from priomon_node.machines import Json, Machine, describe_capacity
from priomon_node.measure.samples import Machine as LocalMachine
from priomon_node.network.peers import PeerClient

QUERY_TIMEOUT_SECONDS = 3.0  # short, because a notification waits for the response


def has_older_agents(machines: Iterable[Machine]) -> bool:
    """Return whether any machine that has sent data runs a release before 0.3."""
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
    """Re-key file system alerts so that they match the incidents of agents before release 0.3.

    Those agents have one storage incident per machine, not one per file system. One full file
    system per machine therefore takes the machine's incident key while the cluster has such agents
    (`is_mixed`) or while the machine's incident is open (in `reported`). Otherwise each file system
    has its own key.

    Return the findings (`found`) and the previous alerts (`before`) under their new keys.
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

        # Choose the file system that the machine's incident stands for.
        if previous_key in unreported:
            chosen = previous_key
        elif previous_key is not None and previous_key not in reported and shared_key in reported:
            # The chosen file system is no longer full, so the others need their own incidents.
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
                del alerts[shared_key]  # that alert was about another file system
        elif previous is not None and previous_key in (None, chosen):
            # The last older agent is gone and nothing was sent, so restore the alert's own key.
            alerts[chosen] = alerts.pop(shared_key)
    return findings, alerts


def duplicates_of_filesystem_incidents(
    findings: Mapping[str, Finding], reported: Collection[str]
) -> list[str]:
    """Return the keys of machine-wide findings that duplicate an open file system incident.

    Such duplicates occur when the metric `storage` arrives before the machine's list of file
    systems.
    """
    candidates = [
        key
        for key, finding in findings.items()
        if finding.part is None and finding.rule.is_per_filesystem and key not in reported
    ]
    if not candidates:
        return []
    covered = {
        machine_key(rule, subject.node)
        for rule, subject in map(Incident.parse, reported)
        if subject.kind == FILESYSTEM
    }
    return [key for key in candidates if key in covered]


async def query_fullest_disk(
    agent: Agent, local_machine: LocalMachine, client: PeerClient, node: str
) -> str:
    """Return a sentence about a node's fullest file system, or "" if the node does not respond."""
    if node == agent.identity.name:
        return describe_fullest_disk(describe_capacity(local_machine)["storage"])
    identity = agent.replica.latest.current(node)
    url = None if identity is None else client.url_of(identity)
    if url is None:
        return ""
    try:
        async with asyncio.timeout(QUERY_TIMEOUT_SECONDS):
            status = await Worker().call(partial(client.get, url, "/v1/status", "machine"))
        return describe_fullest_disk(status["machine"]["storage"])
    except (PriomonError, OSError, LookupError, TypeError, ValueError):  # includes TimeoutError
        return ""


def describe_fullest_disk(storage: Sequence[Json]) -> str:
    """Return a sentence about the fullest file system in `storage`, or "" if there is none.

    `storage` is the list of file systems in the response to GET /v1/status.
    """
    disks = [disk for disk in storage if disk["size_bytes"]]
    if not disks:
        return ""
    fullest = max(disks, key=lambda disk: float(disk["percent"]))
    used, size = fullest["used_bytes"], fullest["size_bytes"]
    detail = f"{format_quantity(size - used, 'B')} free"
    if 100 * used / size <= fullest["percent"] - 1:
        detail = "it is running out of inodes"
    return f"{fullest['path']} is {fullest['percent']:.0f}% full: {detail}."
