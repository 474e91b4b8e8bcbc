"""Divides the delay of a journey into stages, each of which belongs to one `Part`.

Until a reading shows the change, the time is *sampling*, and from then until its publication it is
the *filter's*. On each hop, the update is *waiting* until it is sent and while it stands in a
queue, and otherwise in *flight*. Once an attempt to reach a node has failed, the time until the
successful one is *recovering losses*, even if the update then comes by another way.
"""

from __future__ import annotations

from collections.abc import Iterator

from priomon_core.config import NEVER
from priomon_sim.journey.model import Hop, Journey, Part, Stage, Wait


def list_stages(journey: Journey) -> list[Stage]:
    """Return the stages that took any time, in order."""
    change = journey.change
    seen = min((r.at for r in journey.readings if r.verdict.is_held_back), default=change.ended)
    stages = [Stage(change.began, seen, Part.SAMPLING), Stage(seen, change.ended, Part.FILTER)]
    failures = [_find_first_failure(hop) for hop in journey.hops]
    for index, hop in enumerate(journey.hops):
        stages += _divide_hop(hop, index, min(failures[index:]))
    return [stage for stage in stages if stage.end != stage.start]


def split_delay(journey: Journey) -> dict[Part, int]:
    """Return the time (ns) of each part."""
    parts = dict.fromkeys(Part, 0)
    for stage in list_stages(journey):
        parts[stage.part] += stage.end - stage.start
    return parts


def _find_first_failure(hop: Hop) -> int:
    """Return when the first attempt failed. So did a lost request, if nothing else held the hop."""
    is_pulled = hop.wait in (Wait.ROUND, Wait.PROTOCOL)
    failed = (d for d in hop.datagrams if d.has_failed or (is_pulled and d.loss is not None))
    return min((each.sent for each in failed), default=NEVER)


def _divide_wait(hop: Hop, index: int, end: int) -> Iterator[Stage]:
    """Yield the stages in which the update waits to be sent."""
    start = hop.since
    for down, up, wait in sorted(hop.outages):
        down, up = (min(max(at, start), end) for at in (down, up))
        if down < up:
            yield Stage(start, down, Part.WAITING, index, hop.wait)
            yield Stage(down, up, Part.WAITING, index, wait)
            start = up
    yield Stage(start, end, Part.WAITING, index, hop.wait)


def _divide_hop(hop: Hop, index: int, failed: int) -> Iterator[Stage]:
    """Yield a hop's stages, given when an attempt to reach its target or a later one `failed`."""
    delivery = hop.delivery
    if delivery is None:  # the update may be under way
        under_way = (d for d in hop.datagrams if d.has_update and not d.has_failed)
        delivery = next((d for d in under_way if d.source == hop.source), None)
    sent = hop.until if delivery is None else delivery.sent
    failed = min(max(failed, hop.since), sent)
    yield from _divide_wait(hop, index, failed)
    yield Stage(failed, sent, Part.RECOVERING, index)
    if delivery is None:
        return
    arrived = hop.until if delivery.arrived is None else min(delivery.arrived, hop.until)
    left = min(sent + delivery.queued, arrived)
    yield Stage(sent, left, Part.WAITING, index, Wait.QUEUE)
    yield Stage(left, arrived, Part.FLIGHT, index)
    yield Stage(arrived, hop.until, Part.WAITING, index, Wait.RECEIVER_DOWN)
