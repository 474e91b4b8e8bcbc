"""Explains why a run has no time, or a long one, for detection, recovery or agreement."""

import math
from collections.abc import Sequence
from typing import Any

from priomon_results.measure.detection import DETECTION_STAGES, Detection, list_stage_times
from priomon_results.measure.observer import Observer
from priomon_sim.faults.intervals import FaultInterval
from priomon_sim.scenario.model import Scenario

NEWS_ROUNDS = 3  # to miss a node, and to tell all others
MARGIN = 2  # times the usual duration


def explain_aftermath(
    scenario: Scenario,
    faults: Sequence[FaultInterval],
    observer: Observer,
    agreement: dict[str, Any] | None,
    stays_cut: bool,
    now: int,
) -> dict[str, Any]:
    """Return the summary's `aftermath` at `now` (ns); see docs/reference/measures.md.

    `stays_cut` says that a partition divides the live nodes for good, so more time would not help.
    """
    verdicts = observer.detection
    assert verdicts is not None
    stops = verdicts.detections() if scenario.detection.detector != "none" else []
    grace = _choose_grace_seconds(scenario, stops)
    recent = now - grace * 1e9

    pending = []
    is_overdue = stays_cut or any(stop.missed and stop.at <= recent for stop in stops)
    if verdicts.healed_at and observer.views.seconds_to_recover(verdicts.healed_at) is None:
        if verdicts.healed_at > recent and not stays_cut:
            pending.append("recovery")
        else:
            is_overdue = True
    is_delayed = False
    if agreement and not is_overdue:
        since = round(agreement["since"] * 1e9)
        # A degraded link or a wrong clock can be the cause of a death between healthy nodes.
        ends = [fault.end or math.inf for fault in faults if fault.kind in ("degrade", "skew")]
        calm = max(ends, default=-math.inf) + grace
        deaths = [at for at in verdicts.healthy_deaths if at / 1e9 > calm]
        is_delayed = observer.views.is_delayed_by(deaths, since)
        if agreement["seconds"] is None and since > recent:
            pending.append("agreement")
    return {
        "grace_seconds": grace,
        "pending": pending,
        "pending_crashes": {
            stage: list_stage_times((stop for stop in stops if stop.at > recent), stage).count(None)
            for stage in DETECTION_STAGES
        },
        "delayed_by_false_deaths": is_delayed,
    }


def _choose_grace_seconds(scenario: Scenario, stops: Sequence[Detection]) -> float:
    """Return how long a healthy cluster may need to deal with a fault.

    The estimate fits a dense overlay. A slower detection in the run itself overrules it.
    """
    gossip, detection = scenario.gossip.settings(), scenario.detection.settings()
    suspicion = detection.suspicion * detection.choose_unit(gossip)
    usual = NEWS_ROUNDS * gossip.period + suspicion * max(1.0, math.log10(scenario.nodes))
    if detection.detector == "phi":
        usual += detection.heartbeat
    return max([MARGIN * usual / 1e9, *filter(None, list_stage_times(stops, "t100"))])
