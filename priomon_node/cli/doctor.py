"""The verb `doctor`: looks for what is wrong with this machine's agent, and says what to do."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from ipaddress import ip_address
from random import sample
from typing import NamedTuple
from urllib.parse import quote, urlsplit

import click

from priomon_core import __version__
from priomon_core.cluster.incidents import CUT_OFF
from priomon_core.errors import PriomonError
from priomon_core.formatting import format_duration, format_names
from priomon_core.identity import Address
from priomon_node import slow_lines
from priomon_node.cli import examples
from priomon_node.cli.common import agent_options
from priomon_node.cli.doctor_history import history_findings
from priomon_node.client import Client, Json, UnreachableError
from priomon_node.cluster import host_of
from priomon_node.network.tokens import load_local_keys, sign_ticket
from priomon_node.settings.values import format_megabytes, is_loopback

PEERS_TO_ASK = 3  # other machines that are asked
MAX_CLOCK_OFFSET_SECONDS = 5.0  # seconds by which clocks may differ
# Seconds for which a machine may be stopped, as in the rule of that name.
MAX_STOPPED_SECONDS = 600.0


class Finding(NamedTuple):
    """What was found, and what to do about it; `fine` is None where nobody could tell."""

    fine: bool | None
    text: str
    advice: str = ""


@click.command(epilog=examples("priomon doctor"))
@agent_options
def doctor(agent: Client, as_json: bool) -> None:
    """Find what is wrong here, and say what to do.

    Other machines are asked whether they reach this one. Ends with 1 if something is wrong.
    """
    found: list[Finding] = []
    for finding in run_checks(agent):
        if not as_json:
            mark, colour = {True: ("✓", "green"), False: ("✗", "red"), None: ("?", "yellow")}[
                finding.fine
            ]
            click.echo(f"{click.style(mark, fg=colour)} {finding.text}")
            if finding.advice not in ("", *(each.advice for each in found)):
                click.echo(f"  → {finding.advice}")
        found.append(finding)
    if as_json:
        click.echo(json.dumps([finding._asdict() for finding in found]))
    if any(finding.fine is False for finding in found):
        raise click.exceptions.Exit(1)


def run_checks(agent: Client) -> Iterator[Finding]:
    """All that can be found out from here."""
    try:
        status = agent.request("GET", "/v1/status", "uptime_seconds")
    except UnreachableError:
        yield Finding(
            False,
            "No agent answers on this machine",
            "start it with `priomon up`; that command says why if it cannot start",
        )
        return
    yield Finding(
        True,
        (
            f"{status['name']} has run PrioMon {status['version']} for "
            f"{format_duration(status['uptime_seconds'])}"
        ),
    )
    if status["version"] != __version__ and is_loopback(urlsplit(agent.url).hostname or ""):
        advice = "restart the agent: `systemctl restart priomon`, or Ctrl-C and `priomon up`"
        yield Finding(
            False,
            (
                f"PrioMon {__version__} is installed here, and the agent still runs "
                f"{status['version']}"
            ),
            advice,
        )
    overview = agent.request("GET", "/v1/overview", "headline")
    others = [node for node in overview["nodes"] if not node["self"]]
    yield from _own(status, overview["notices"])
    if history := status.get("history"):
        yield from (
            Finding(*finding) for finding in history_findings(history, overview["unix_seconds"])
        )
    yield from _slow_lines(status)
    yield from _releases(overview["nodes"])
    if not others:
        yield Finding(
            None,
            "It sees no other machine",
            "`priomon invite` prints a line that makes another one join",
        )
        return
    alive = [node for node in others if node["state"] in ("alive", None)]
    yield from _missing(
        others, alive, any(notice.get("rule") == CUT_OFF for notice in overview["notices"])
    )
    if not alive:
        return
    yield from _paths(status, alive)
    heard = {}
    for witness in sample(alive, min(len(alive), PEERS_TO_ASK)):
        if (found := _seen_by(witness, status, agent)) is not None:
            heard[witness["name"]] = found
            yield from found
    if not heard:
        advice = (
            "ask again as root"
            if os.geteuid()
            else "name the cluster's key file in PRIOMON_KEY_FILE"
        )
        if load_local_keys(os.environ):
            has_old_peer = any(node["release"] in (None, "0.1.0") for node in alive)
            advice = (
                "PrioMon 0.1.0 does not answer this question from newer releases; upgrade it"
                if has_old_peer
                else ""
            )
        yield Finding(None, "No other machine says over HTTP whether it reaches this one", advice)
    elif not any(heard.values()) and status.get("behind"):
        yield Finding(
            True,
            (
                f"It is behind {status['behind']}, so others reach it through relays and it needs "
                "no open port; clocks agree"
            ),
        )
    elif not any(heard.values()):
        yield Finding(True, f"Reached by {format_names([*heard])}; clocks agree")


def _missing(others: Sequence[Json], alive: Sequence[Json], cut_off: bool) -> Iterator[Finding]:
    """Which other machines are missing, or that this one is cut off."""
    expected = [
        node
        for node in others
        if node["state"] != "left" and (cut_off or node.get("severity") != "gone")
    ]
    if cut_off or (len(expected) > 1 and not alive):
        text = (
            f"This machine is cut off: it reaches {len(alive) or 'none'} of the {len(expected)} "
            "other machines"
        )
        yield Finding(
            False, text, "check its network: the link, its addresses and routes, and its firewall"
        )
        return
    for node in [node for node in others if node not in alive]:
        name, seconds = node["name"], node["state_seconds"]
        if node.get("severity") == "gone":
            yield Finding(None, f"{name} is off, and the alert rules allow that")
        elif node["state"] == "dead":
            yield Finding(
                False,
                f"{name} has been down for {format_duration(seconds)}",
                f"`priomon why {name}` says why",
            )
        elif node["state"] == "left":
            advice = f"start it, or type `priomon forget {name}` if it will not come back"
            yield Finding(
                False if seconds >= MAX_STOPPED_SECONDS else None,
                f"{name} was stopped {format_duration(seconds)} ago",
                advice,
            )
        elif node["state"] == "suspect":
            yield Finding(None, f"{name} does not answer")
    if len(alive) == len(others):
        yield Finding(True, f"It sees {len(alive)} of {len(others)} other machines alive")


def _paths(status: Json, alive: Sequence[Json]) -> Iterator[Finding]:
    """Yield the machines that are reached at another address than the one they announce."""
    for node in alive:
        if used := status.get("paths", {}).get(node["address"]):
            yield Finding(
                True,
                (
                    f"It reaches {node['name']} at {used}, because {node['address']} does not "
                    "answer from here"
                ),
            )


def _slow_lines(status: Json) -> Iterator[Finding]:
    """Yield the machines whose line is a bottleneck.

    That is a failure only if critical updates do not fit.
    """
    advice = "raise `period` or the `bound` of busy metrics on all machines, or use a faster line"
    for line in status.get("slow_lines", ()):
        if line["bottleneck"]:
            yield Finding(
                False if line["overloaded"] else None,
                slow_lines.describe_slow_line(line).removesuffix("."),
                advice,
            )


def _releases(nodes: Sequence[Json]) -> Iterator[Finding]:
    """Machines that run another release than this one."""
    running: dict[str, list[str]] = {}
    for node in sorted(nodes, key=lambda node: not node["self"]):
        if node["state"] in ("alive", None):
            running.setdefault(node["release"] or "", []).append(node["name"])
    for release, names in [*running.items()][1:]:
        text = (
            f"{f'PrioMon {release}' if release else 'An older PrioMon'} runs on "
            f"{format_names(names)}"
        )
        yield Finding(
            None,
            text,
            "nodes of several releases work together, but only the newer ones have all that is new",
        )


def _own(status: Json, notices: Sequence[Json]) -> Iterator[Finding]:
    """The problems of this machine, including those that its page does not show."""
    told_below = (CUT_OFF, slow_lines.RULE, "same_name")
    yield from (
        Finding(False, each["text"])
        for each in notices
        if each["node"] == status["name"] and each.get("rule") not in told_below
    )
    for each in status.get("unmeasured", ()):  # which older agents do not tell
        if not each["broken"]:
            yield Finding(None, f"It does not measure {each['what']}: {each['why']}")
    for seed in status["unresolved_seeds"]:
        yield Finding(
            False,
            f"The seed {seed} does not resolve",
            "correct the setting `seeds`, or repair this machine's name server",
        )
    if smallest := status.get("data", {}).get("smallest_bytes"):
        advice = (
            f"give it at least --data {format_megabytes(smallest)}/month, "
            "or its values will be out of date"
        )
        yield Finding(False, f"Its data budget is too small for {status['nodes']} machines", advice)
    if status["namesake"]:
        yield Finding(
            False,
            f"The machine at {status['namesake']} has the same name",
            "give one of the two another with --name",
        )
    if (keys := load_local_keys(os.environ)) and [key.name for key in keys] != [
        key["id"] for key in status["keys"]
    ]:
        yield Finding(
            False, "It does not use the keys that its file has now", "run `priomon reload`"
        )


def _seen_by(witness: Json, status: Json, agent: Client) -> list[Finding] | None:
    """What is wrong with this machine as another one sees it, None if that does not answer.

    By convention all serve HTTP as `agent` does. The address came by gossip, so it gets a ticket;
    over the internet only with TLS.
    """
    name, found, here = witness["name"], [], urlsplit(agent.url)
    host = host_of({"address": status.get("paths", {}).get(witness["address"], witness["address"])})
    if here.scheme == "http" and ip_address(host).is_global:
        return None
    url = f"{here.scheme}://{Address(host, here.port or {'http': 80, 'https': 443}[here.scheme])}"
    keys, reached = load_local_keys(os.environ), None
    with (
        closing(Client(url, sign_ticket(keys[0]) if keys else None, agent.ca_file)) as peer,
        suppress(PriomonError),
    ):
        reached = peer.request("GET", f"/v1/reach/{quote(status['name'], safe='')}", "reached")[
            "reached"
        ]
    # Known even if it refused the ticket, which it does if clocks differ by minutes.
    ahead = peer.clock_offset or 0.0
    if abs(ahead) > MAX_CLOCK_OFFSET_SECONDS:
        advice = "`timedatectl set-ntp true` where the time is wrong"
        apart = f"{format_duration(abs(ahead))} {'ahead of' if ahead > 0 else 'behind'}"
        found.append(Finding(False, f"Its clock is {apart} that of {name}", advice))
    elif reached is None:
        return None
    if reached is False and not status.get("behind"):
        port = status["address"].rpartition(":")[2]
        advice = (
            f"let UDP port {port} in here: `ufw allow {port}/udp`, "
            f"or `firewall-cmd --permanent --add-port={port}/udp` and a reload"
        )
        found.append(
            Finding(
                False, f"{name} does not reach it at {status['address']} from a new port", advice
            )
        )
    return found
