"""Each machine's votes on the shared checks that it probes, as a topic of the status store.

A vote is published only when it changes, so steady checks cause no traffic. It therefore has no
expiry time, and stays readable after its machine has died or the check was edited. To tell such
votes from current ones, each carries a hash of the check's revision and the machine's generation.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import NamedTuple
from zlib import crc32

from priomon_core.shared.status import (
    DECODE_ERRORS,
    URGENT_MARK,
    VOTE_TOPIC,
    StatusItem,
    StatusStore,
    clean_text,
    decode_amount,
    decode_text,
    encode_json,
)

OPT_OUT_TOPIC = "no_probes"
MAX_REASON_BYTES = 200
MAX_DEPUTIES = 4  # so that a vote fits in an entry even with the longest names
# A published response time is correct within this factor or this difference. The bound is wide,
# because response times are noisy and every change goes to all machines.
ERROR_BOUND_FACTOR = 1.5
ERROR_BOUND_SECONDS = 0.05


class Outcome(StrEnum):
    """The conclusion that a machine draws from its recent probes."""

    PASSING = "pass"
    RETRYING = "retry"  # a probe has failed, and the next one will confirm or refute it
    FAILING = "fail"
    ABSTAINING = "abstain"  # this machine cannot tell, for example because its resolver fails
    OFFLINE = "offline"  # it abstains because it reaches no public address at all

    @property
    def abstains(self) -> bool:
        """Whether this outcome is an abstention, which makes another machine vote on the check."""
        return self in (Outcome.ABSTAINING, Outcome.OFFLINE)


class Vote(NamedTuple):
    """One machine's result for one check."""

    outcome: Outcome
    reason: str = ""
    """The failure reason. In a passing vote, the warning that the certificate expires soon."""
    seconds: float | None = None
    """The typical response time of a passing check; see `is_within_error_bound`."""
    certificate_expires: float | None = None  # Unix time
    is_slow: bool = False
    is_public: bool = False
    """Whether the target has a public address."""
    may_be_offline: bool = False
    """Whether the machine got no answer, and had no way to test its own internet connection."""
    is_urgent: bool = False
    """Whether the vote is pushed at once, also to machines with a data budget."""
    lacks_dns: bool = False
    """Whether the machine abstains because it seems unable to look up any name."""
    outlier_seconds: float | None = None
    """The response time of the latest probe, if it is far from `seconds`."""
    failure_rate: float = 0.0
    """The share of recent probes that failed, if the target fails intermittently, or else 0."""
    member: str = ""
    """The member to whose address the target's host name resolves, if any."""
    deputies: tuple[str, ...] = ()
    """The machines to probe in place of this one, which a firewall keeps from the target."""

    @property
    def latest_seconds(self) -> float | None:
        """The approximate response time of the latest probe."""
        return self.seconds if self.outlier_seconds is None else self.outlier_seconds


def is_within_error_bound(published: float, measured: float) -> bool:
    """Return whether a measured response time is too close to the published one to republish."""
    shorter, longer = sorted((published, measured))
    return longer <= max(shorter * ERROR_BOUND_FACTOR, shorter + ERROR_BOUND_SECONDS)


def vote_stamp(revision: str, generation: int) -> str:
    """Return the text that ties a vote to one revision of a check and one run of an agent."""
    return f"{crc32(f'{revision} {generation}'.encode()):x}"


def publish_votes(status: StatusStore, votes: Mapping[str, tuple[str, Vote]], now: int) -> None:
    """Replace the local machine's votes. `votes` has a stamp and a vote for each check."""
    items = {check: StatusItem(_encode(stamp, vote)) for check, (stamp, vote) in votes.items()}
    status.publish(VOTE_TOPIC, items, now)


def read_vote(status: StatusStore, machine: str, check: str, stamp: str) -> Vote | None:
    """Return a machine's vote on a check, or None if it has none with this stamp."""
    decoded = (status.get_parsed(machine, VOTE_TOPIC, _decode_all) or {}).get(check)
    if decoded is None or decoded[0] != stamp:
        return None
    return decoded[1]


def published_votes(status: StatusStore) -> object:
    """Return a value that changes whenever any machine's votes do, and is quick to compare."""
    machines = status.machines_with(VOTE_TOPIC)
    return {machine: status.get_parsed(machine, VOTE_TOPIC, _decode_all) for machine in machines}


def publish_opt_out(status: StatusStore, opts_out: bool, now: int) -> None:
    """Publish whether the local machine refuses all shared checks."""
    items = {"all": StatusItem("yes", importance=100)} if opts_out else {}
    status.publish(OPT_OUT_TOPIC, items, now)


def opted_out_machines(status: StatusStore) -> Collection[str]:
    """Return the machines that refuse all shared checks."""
    return status.machines_with(OPT_OUT_TOPIC)


def _encode(stamp: str, vote: Vote) -> str:
    flags = {"s": vote.is_slow, "p": vote.is_public, "o": vote.may_be_offline, "d": vote.lacks_dns}
    fields: list[object] = [
        stamp,
        vote.outcome,
        clean_text(vote.reason, MAX_REASON_BYTES),
        None if vote.seconds is None else round(vote.seconds, 4),
        vote.certificate_expires,
        "".join(letter for letter, is_set in flags.items() if is_set),
    ]
    amounts = {"outlier": vote.outlier_seconds, "failures": vote.failure_rate}
    optional: dict[str, object] = {key: round(value, 4) for key, value in amounts.items() if value}
    if vote.member:
        optional["member"] = vote.member
    if vote.deputies:
        optional["deputies"] = vote.deputies
    if optional:
        fields.append(optional)
    text = encode_json(fields)
    return URGENT_MARK + text if vote.is_urgent else text


def _decode_all(texts: Mapping[str, str]) -> dict[str, tuple[str, Vote] | None]:
    return {check: _decode(text) for check, text in texts.items()}


def _decode(text: str) -> tuple[str, Vote] | None:
    """Parse a published text, or return None if it is invalid. Later releases may append fields."""
    try:
        stamp, outcome, reason, seconds, expires, flags, *rest = json.loads(
            text.removeprefix(URGENT_MARK)
        )
        optional = dict(rest[0]) if rest else {}
        vote = Vote(
            Outcome(outcome),
            decode_text(reason),
            decode_amount(seconds),
            decode_amount(expires),
            is_slow="s" in flags,
            is_public="p" in flags,
            may_be_offline="o" in flags,
            is_urgent=text.startswith(URGENT_MARK),
            lacks_dns="d" in flags,
            outlier_seconds=decode_amount(optional.get("outlier")),
            failure_rate=min(decode_amount(optional.get("failures")) or 0.0, 1.0),
            member=decode_text(optional.get("member", "")),
            deputies=tuple(map(decode_text, optional.get("deputies", ())[:MAX_DEPUTIES])),
        )
    except DECODE_ERRORS:
        return None
    return str(stamp), vote
