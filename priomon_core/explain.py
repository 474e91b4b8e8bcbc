"""Why a node is considered alive, suspect or dead: the same answer from an agent and from a
simulated node.

`explain_state` gives plain values for programs, `format_explanation` turns them into lines for
people.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any

from priomon_core.config import SECOND
from priomon_core.detection import FailureDetection
from priomon_core.formatting import format_duration, format_names
from priomon_core.liveness import UNKNOWN_NAME, Membership
from priomon_core.messages import State
from priomon_core.replica import Replica

Explanation = dict[str, Any]


def explain_state(
    watch: FailureDetection, name: str, now: int, former: Mapping[int, str] = MappingProxyType({})
) -> Explanation:
    """Everything that a node knows about the state of another, at `now` (ns). For `former` see
    `name_of`.

    `state` is one of self, alive, suspect, dead, left, forgotten and unknown. All but the last two
    come with `incarnation` and `generation`, forgotten with `refused_for_seconds`. Where there is
    something to tell: `rule` and `for_seconds` (why and for how long), `accusers` [{name,
    seconds_ago}], `confirmations` {found, needed}, `dead_in_seconds`, `forgotten_in_seconds`,
    `returns` (how often it came back from the dead lately), and `contacts` [{path, seconds_ago}],
    whose path is "direct" or the name of the helper that reported the node.
    """
    membership = watch.membership
    key = _newest(membership.replica, name)
    if key is None:
        until = membership.refused_until(name)
        if until is None:
            return {"name": name, "state": "unknown"}
        return {"name": name, "state": "forgotten", "refused_for_seconds": (until - now) / SECOND}
    slot = membership.replica.values.find(key)
    assert slot is not None
    reasons: Explanation = {
        "name": name,
        "generation": membership.replica.values.identity(slot).generation,
    }
    if key == membership.replica.key:
        return reasons | {"state": "self", "incarnation": membership.incarnation}
    reasons |= {
        "state": membership.state(key).name.lower(),
        "incarnation": 0,
        "contacts": _contacts(watch, key, now, former),
    }
    return reasons | _held(membership, key, now, former)


def name_of(replica: Replica, key: int, former: Mapping[int, str]) -> str:
    """What to call the node with this key.

    `former` has the names of keys whose nodes have restarted or were forgotten.
    """
    slot = replica.own if key == replica.key else replica.known(key)
    return former.get(key, UNKNOWN_NAME) if slot is None else replica.values.identity(slot).name


def _newest(replica: Replica, name: str) -> int | None:
    """The key of the highest known generation of a name. The node's own always counts as known."""
    found = [
        (replica.values.identity(slot), slot)
        for slot, version in enumerate(replica.versions)
        if version or slot == replica.own
    ]
    named = [identity for identity, _ in found if identity.name == name]
    return max(named, key=lambda identity: identity.generation).key if named else None


def _contacts(
    watch: FailureDetection, key: int, now: int, former: Mapping[int, str]
) -> list[Explanation]:
    contacts = []
    if key in watch.direct:
        contacts.append({"path": "direct", "seconds_ago": (now - watch.direct[key]) / SECOND})
    if key in watch.indirect:
        helper, at = watch.indirect[key]
        contacts.append(
            {
                "path": name_of(watch.membership.replica, helper, former),
                "seconds_ago": (now - at) / SECOND,
            }
        )
    return contacts


def _held(membership: Membership, key: int, now: int, former: Mapping[int, str]) -> Explanation:
    """What a node is accused of, or was until it refuted."""
    belief = membership.peer_state(key)
    if belief is None:
        return {}
    # If it was not known then.
    rule = belief.rule.replace(
        f"{belief.accuser:08x}", name_of(membership.replica, belief.accuser, former)
    )
    held: Explanation = {
        "incarnation": belief.incarnation,
        "rule": rule,
        "for_seconds": (now - belief.since) / SECOND,
    }
    if (returns := belief.recent_returns(now)) > 0:
        held["returns"] = returns
    if (suspicion := belief.suspicion) is not None:
        accusers = {
            name_of(membership.replica, by, former): at for by, at in suspicion.accusers.items()
        }
        held["accusers"] = [
            {"name": name, "seconds_ago": (now - at) / SECOND} for name, at in accusers.items()
        ]
        held["confirmations"] = {"found": suspicion.confirmations, "needed": suspicion.needed}
        if belief.state == State.SUSPECT:
            held["dead_in_seconds"] = (suspicion.deadline - now) / SECOND
    if key in membership.departed:
        held["forgotten_in_seconds"] = (membership.departed[key] - now) / SECOND
    return held


def format_explanation(reasons: Explanation) -> list[str]:
    """`explain_state` as lines for people: the state of the node, what speaks for that, and last
    how the protocol puts it.
    """
    name, state = reasons["name"], reasons["state"]
    if state == "unknown":
        return [f"{name}: nothing is known of a node with this name"]
    if state == "forgotten":
        refused = _time(reasons["refused_for_seconds"])
        return [
            f"{name} was down or left, and is forgotten",
            f"protocol: old news of it are refused for {refused} more",
        ]
    if state == "self":
        return [f"{name} is fine: it answered you itself", _protocol(reasons)]
    answered, lasting = _answered(reasons["contacts"]), _time(reasons.get("for_seconds", 0))
    if state == "alive":
        lines = [
            f"{name} is fine: it {answered}" if answered else f"{name} is fine: no node misses it"
        ]
    elif state == "left":
        lines = [f"{name} said goodbye {lasting} ago, and is expected back"]
    elif reasons.get("answers"):
        lines = [f"{name} answers, but PrioMon has not run there for {lasting}"]
    else:
        lines = [
            f"{name} has been down for {lasting}"
            if state == "dead"
            else f"{name} has been suspected for {lasting}"
        ]
        accusers = [one["name"] for one in reasons.get("accusers", ())]
        evidence = [f"{format_names(accusers)} could not reach it"] if accusers else []
        if answered:
            evidence.append(f"it last {answered}")
        if evidence:
            lines.append("; ".join(evidence))
    if "dead_in_seconds" in reasons:
        lines.append(
            f"it counts as down in {_time(reasons['dead_in_seconds'])} at the latest, "
            "unless it answers"
        )
    if "returns" in reasons:
        often = "once" if reasons["returns"] == 1 else f"{reasons['returns']} times"
        lines.append(f"it was down {often} lately, so it gets more time to answer")
    return [*lines, _protocol(reasons)]


def _answered(contacts: Sequence[Explanation]) -> str:
    """When a node answered last, and whom; empty if that is not remembered."""
    if not contacts:
        return ""
    last = min(contacts, key=lambda one: float(one["seconds_ago"]))
    return (
        "answered "
        f"{'' if last['path'] == 'direct' else last['path'] + ' '}{_time(last['seconds_ago'])} ago"
    )


def _protocol(reasons: Explanation) -> str:
    parts = [
        reasons["state"],
        reasons.get("rule"),
        f"generation {reasons['generation']}",
        f"incarnation {reasons['incarnation']}",
    ]
    if "forgotten_in_seconds" in reasons:
        parts.append(f"forgotten in {_time(reasons['forgotten_in_seconds'])}")
    return f"protocol: {', '.join(filter(None, parts))}"


def _time(seconds: float) -> str:
    return f"{max(seconds, 0):.1f} s" if seconds < 10 else format_duration(seconds)
