"""Dates a machine's failure by its last sign of life, because the verdict comes rounds later.

An idle machine may be silent for a minute, which at a short period is much longer than it takes to
suspect it. For as long as its silence was normal, it therefore counts as running until shortly
before the first suspicion.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from priomon_core.config import NEVER, SECOND

if TYPE_CHECKING:
    from priomon_node.agent import Agent

SUSPICION_LAG_PERIODS = 3  # the usual time from a failure to the first suspicion


def date_failure(agent: Agent, slot: int) -> int:
    """Return when (ns) the dead machine in a slot of the replica has probably failed."""
    latest, detection = agent.replica.latest, agent.detection
    identity = latest.identity(slot)
    if detection is None or (peer := detection.membership.peer_state(identity.key)) is None:
        return agent.now_ns()
    last_sign: int = max(
        latest.published[slot],
        detection.direct.get(identity.key, -NEVER),
        peer.refuted_at or -NEVER,
    )
    refresh = round(min(metric.longest_silence for metric in identity.metrics) * SECOND)
    # The machine never took the sample that would have ended its silence.
    normal_silence = max(refresh - agent.sample_every // 2, agent.replica.pace(identity.key))

    suspected_at = peer.since if peer.suspicion is None else min(peer.suspicion.accusers.values())
    # A verdict that came early, as for a closed port, also means a quick suspicion. Verdicts are
    # timed in suspicion units, but the first suspicion still waits for rounds.
    units_to_verdict = (peer.since - suspected_at) / detection.membership.period
    lag = round(min(SUSPICION_LAG_PERIODS, units_to_verdict) * agent.period)
    presumed = min(suspected_at - lag, last_sign + normal_silence)
    # A machine that receives nothing goes on sending.
    return min(max(last_sign, presumed), suspected_at)
