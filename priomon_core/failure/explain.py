"""Explains why a node is considered alive, suspect or dead, in agents and in simulations.

`explain_state` returns data for programs, and `format_explanation` turns it into text.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any

from priomon_core.config import SECOND
from priomon_core.failure.detection import FailureDetection
from priomon_core.failure.liveness import UNKNOWN_NAME, Membership
from priomon_core.helpers.formatting import format_duration, format_names
from priomon_core.state.messages import ACCUSATIONS, State
from priomon_core.state.replica import Replica

Explanation = dict[str, Any]

STILL_SENDING_SECONDS = 60  # a node whose last message is older has stopped sending


def explain_state(
    detection: FailureDetection,
    name: str,
    now: int,
    former: Mapping[int, str] = MappingProxyType({}),
) -> Explanation:
    """Return the local node's evidence at `now` (ns) for the state of the node called `name`.

    `former` has the names of restarted and forgotten nodes, by key. The result has `name`, `state`
    and any of the other keys below that apply:

        state                    self, alive, suspect, dead, left, forgotten or unknown
        generation, incarnation  unless the state is forgotten or unknown
        rule, for_seconds        why the node is in this state, and for how long it has been
        contacts                 [{path, seconds_ago}]; the path is "direct" or a helper's name
        accusers                 [{name, seconds_ago}]
        confirmations            {found, needed}
        returns                  how often the node recently came back from the dead
        only_sends               True if the node is accused and still sends, but does not refute
        dead_in_seconds          for a suspect
        forgotten_in_seconds     for a node that is dead or has left
        refused_for_seconds      for a forgotten node
    """
    membership = detection.membership
    generations = [each for each in membership.replica.known_identities() if each.name == name]
    identity = max(generations, key=lambda each: each.generation, default=None)
    if identity is None:
        until = membership.refused_until(name)
        if until is None:
            return {"name": name, "state": "unknown"}
        return {"name": name, "state": "forgotten", "refused_for_seconds": (until - now) / SECOND}
    key = identity.key
    explanation: Explanation = {"name": name, "generation": identity.generation}
    if key == membership.replica.key:
        return explanation | {"state": "self", "incarnation": membership.incarnation}
    explanation["state"] = membership.state(key).name.lower()
    explanation["incarnation"] = 0
    explanation["contacts"] = _last_contacts(detection, key, now, former)
    if only_sends(detection, key, now):
        explanation["only_sends"] = True
    return explanation | _state_details(membership, key, now, former)


def name_of(replica: Replica, key: int, former: Mapping[int, str]) -> str:
    """Return a readable name for a node's key, from `former` if the node is no longer known."""
    slot = replica.own if key == replica.key else replica.known(key)
    if slot is None:
        return former.get(key, UNKNOWN_NAME)
    return replica.values.identity(slot).name


def only_sends(detection: FailureDetection, key: int, now: int) -> bool:
    """Return whether an accused node has recently sent a message that should have refuted."""
    peer = detection.membership.peer_state(key)
    heard_at = detection.direct.get(key)
    if peer is None or peer.state not in ACCUSATIONS or heard_at is None:
        return False
    accused_at = peer.since if peer.suspicion is None else peer.suspicion.began
    is_recent = now - heard_at < STILL_SENDING_SECONDS * SECOND
    return is_recent and heard_at > accused_at + detection.membership.period


def _last_contacts(
    detection: FailureDetection, key: int, now: int, former: Mapping[int, str]
) -> list[Explanation]:
    contacts = []
    if key in detection.direct:
        contacts.append({"path": "direct", "seconds_ago": (now - detection.direct[key]) / SECOND})
    if key in detection.indirect:
        helper, at = detection.indirect[key]
        helper_name = name_of(detection.replica, helper, former)
        contacts.append({"path": helper_name, "seconds_ago": (now - at) / SECOND})
    return contacts


def _state_details(
    membership: Membership, key: int, now: int, former: Mapping[int, str]
) -> Explanation:
    peer = membership.peer_state(key)
    if peer is None:
        return {}
    replica = membership.replica
    # The rule has the accuser's key if its name was unknown at the time.
    rule = peer.rule.replace(f"{peer.accuser:08x}", name_of(replica, peer.accuser, former))
    details: Explanation = {
        "incarnation": peer.incarnation,
        "rule": rule,
        "for_seconds": (now - peer.since) / SECOND,
    }
    returns = peer.recent_returns(now)
    if returns > 0:
        details["returns"] = returns
    suspicion = peer.suspicion
    if suspicion is not None:
        accusers = {name_of(replica, by, former): at for by, at in suspicion.accusers.items()}
        details["accusers"] = [
            {"name": name, "seconds_ago": (now - at) / SECOND} for name, at in accusers.items()
        ]
        details["confirmations"] = {"found": suspicion.confirmations, "needed": suspicion.needed}
        if peer.state == State.SUSPECT:
            details["dead_in_seconds"] = (suspicion.deadline - now) / SECOND
    if key in membership.departed:
        details["forgotten_in_seconds"] = (membership.departed[key] - now) / SECOND
    return details


def format_explanation(explanation: Explanation) -> list[str]:
    """Return an explanation as text lines: the state, then the evidence, then protocol details."""
    name = explanation["name"]
    state = explanation["state"]
    if state == "unknown":
        return [f"{name}: no node with this name is known"]
    if state == "forgotten":
        remaining = _format_seconds(explanation["refused_for_seconds"])
        return [
            f"{name} was down or left, and has been forgotten",
            f"protocol: its old updates are refused for another {remaining}",
        ]
    if state == "self":
        return [f"{name} is fine: it answered you itself", _protocol_line(explanation)]

    lines = _state_lines(explanation)
    if "dead_in_seconds" in explanation:
        remaining = _format_seconds(explanation["dead_in_seconds"])
        lines.append(f"it counts as down in {remaining} at the latest, unless it answers")
    if "returns" in explanation:
        times = "once" if explanation["returns"] == 1 else f"{explanation['returns']} times"
        lines.append(f"it was down {times} recently")
    return [*lines, _protocol_line(explanation)]


def _state_lines(explanation: Explanation) -> list[str]:
    name = explanation["name"]
    state = explanation["state"]
    last_answer = _describe_last_answer(explanation["contacts"])
    # An agent adds `down_seconds`, because an outage begins before its verdict.
    key = "down_seconds" if "down_seconds" in explanation else "for_seconds"
    duration = _format_seconds(explanation.get(key, 0))
    if state == "alive":
        reason = f"it {last_answer}" if last_answer else "no node suspects it"
        return [f"{name} is fine: {reason}"]
    if state == "left":
        return [f"{name} said goodbye {duration} ago, and is expected back"]
    if explanation.get("answers"):  # an agent sets this key if the machine itself is up
        return [f"{name} answers, but PrioMon has not run there for {duration}"]

    condition = "down" if state == "dead" else "suspected"
    lines = [f"{name} has been {condition} for {duration}"]
    evidence = []
    accusers = [accuser["name"] for accuser in explanation.get("accusers", ())]
    if accusers:
        evidence.append(f"{format_names(accusers)} could not reach it")
    if explanation.get("only_sends"):
        evidence.append("it sends, but does not answer, so look for a firewall or packet loss")
    elif last_answer:
        evidence.append(f"it last {last_answer}")
    if evidence:
        lines.append("; ".join(evidence))
    return lines


def _describe_last_answer(contacts: Sequence[Explanation]) -> str:
    """Return "answered [HELPER] 3 s ago", or an empty string if there are no contacts."""
    if not contacts:
        return ""
    last = min(contacts, key=lambda contact: float(contact["seconds_ago"]))
    ago = _format_seconds(last["seconds_ago"])
    if last["path"] == "direct":
        return f"answered {ago} ago"
    return f"answered {last['path']} {ago} ago"


def _protocol_line(explanation: Explanation) -> str:
    parts = [explanation["state"]]
    if explanation.get("rule"):
        parts.append(explanation["rule"])
    parts.append(f"generation {explanation['generation']}")
    parts.append(f"incarnation {explanation['incarnation']}")
    if "forgotten_in_seconds" in explanation:
        parts.append(f"forgotten in {_format_seconds(explanation['forgotten_in_seconds'])}")
    return f"protocol: {', '.join(parts)}"


def _format_seconds(seconds: float) -> str:
    if seconds < 10:
        return f"{max(seconds, 0):.1f} s"
    return format_duration(seconds)
