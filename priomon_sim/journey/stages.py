"""Divides the delay of a journey into stages, each of which belongs to one `Part`.

Until a reading shows the change, the time is *sampling*, and from then until its publication it is
the *filter's*. On each hop, the update is *waiting* until it is sent and while it stands in a
queue, and otherwise in *flight*.

Once an attempt to reach a node has failed, the time until the next one belongs to the cause of
that failure, even if the update then comes by another way. Only a dropped packet makes it
*recovering losses*. The time of a partition or a pause is waiting, whatever it interrupts.
"""

from collections.abc import Iterable, Iterator, Sequence

from priomon_sim.journey.model import Datagram, Hop, Journey, Outage, Part, Stage, Wait

# The failures that are not due to packet loss, by their key in `Links.lost`.
BLOCKADES = {"unreachable": Wait.NO_PATH, "down": Wait.RECEIVER_DOWN, "buffer": Wait.RECEIVER_DOWN}
UNHINDERED = (Wait.ROUND, Wait.PROTOCOL)


def list_stages(journey: Journey) -> list[Stage]:
    """Return the stages that took any time, in order."""
    change = journey.change
    seen = min((r.at for r in journey.readings if r.verdict.is_held_back), default=change.ended)
    stages = [
        *_cut_out(Stage(change.began, seen, Part.SAMPLING), journey.outages),
        *_cut_out(Stage(seen, change.ended, Part.FILTER), journey.outages),
    ]
    failures = [_list_failures(hop) for hop in journey.hops]
    for index, hop in enumerate(journey.hops):
        ahead = sorted((each for later in failures[index:] for each in later), key=lambda d: d.sent)
        stages += _divide_hop(hop, index, ahead)
    return _join_alike(stage for stage in stages if stage.end != stage.start)


def split_delay(journey: Journey) -> dict[Part, int]:
    """Return the time (ns) of each part."""
    parts = dict.fromkeys(Part, 0)
    for stage in list_stages(journey):
        parts[stage.part] += stage.end - stage.start
    return parts


def _list_failures(hop: Hop) -> list[Datagram]:
    """Return the attempts that failed. So did a lost request, if nothing else held the hop."""
    is_pulled = hop.wait in UNHINDERED
    return [d for d in hop.datagrams if d.has_failed or (is_pulled and d.loss is not None)]


def _divide_hop(hop: Hop, index: int, failures: Sequence[Datagram]) -> Iterator[Stage]:
    """Yield a hop's stages, given the failed attempts to reach its target or a later one."""
    delivery = hop.delivery
    if delivery is None:  # the update may be under way
        under_way = (d for d in hop.datagrams if d.has_update and not d.has_failed)
        delivery = next((d for d in under_way if d.source == hop.source), None)
    sent = hop.until if delivery is None else delivery.sent
    failures = [each for each in failures if each.sent < sent]
    first_end, *ends = [*(max(each.sent, hop.since) for each in failures), sent]

    for piece in _cut_out(Stage(hop.since, first_end, Part.WAITING, index, hop.wait), hop.outages):
        yield from _end_round(piece, hop)
    stage = Stage(first_end, first_end, Part.RECOVERING, index)
    for number, (failure, end) in enumerate(zip(failures, ends, strict=True)):
        stage = stage._replace(start=stage.end, end=end)
        # An update that cannot be applied follows from the failure before it, if there is one.
        if not (failure.is_useless and number):
            stage = _blame(stage, failure)
        yield from _cut_out(stage, hop.outages)

    if delivery is None:
        return
    arrived = hop.until if delivery.arrived is None else min(delivery.arrived, hop.until)
    left = min(sent + delivery.queued, arrived)
    resent = min(left + delivery.resent, arrived)
    yield Stage(sent, left, Part.WAITING, index, Wait.QUEUE)
    yield from _cut_out(Stage(left, resent, Part.RECOVERING, index), hop.outages)
    yield Stage(resent, arrived, Part.FLIGHT, index)
    yield Stage(arrived, hop.until, Part.WAITING, index, Wait.RECEIVER_DOWN, hop.target)


def _blame(stage: Stage, failure: Datagram) -> Stage:
    """Return a stage with the cause of a failure."""
    wait = BLOCKADES.get(failure.loss or "")
    if failure.is_useless and not failure.follows_loss:
        wait = Wait.CATCHING_UP
    if wait is None:
        return Stage(stage.start, stage.end, Part.RECOVERING, stage.hop)
    node = failure.relay if failure.is_relay_down else failure.target
    if wait is Wait.NO_PATH and not failure.has_update:  # the node that asked is cut off
        node = failure.source
    return Stage(stage.start, stage.end, Part.WAITING, stage.hop, wait, node)


def _end_round(stage: Stage, hop: Hop) -> Iterator[Stage]:
    """Yield a wait for a round, and then the time in which a round should have sent the update."""
    end = stage.end
    if stage.wait is Wait.ROUND:
        end = min(end, stage.start + hop.period)
    if stage.wait in UNHINDERED and not hop.has_fixed_peers:
        end = min(end, max(hop.passed_over, stage.start))
    yield stage._replace(end=end)
    yield stage._replace(
        start=end, wait=Wait.LATE_ROUND if hop.has_fixed_peers else Wait.NOT_CHOSEN
    )


def _cut_out(stage: Stage, outages: Sequence[Outage]) -> Iterator[Stage]:
    """Yield the pieces of a stage, with a wait in place of each outage."""
    start = stage.start
    for outage in sorted(outages):
        down, up = (min(max(at, start), stage.end) for at in (outage.start, outage.end))
        if down < up:
            yield stage._replace(start=start, end=down)
            yield Stage(down, up, Part.WAITING, stage.hop, outage.wait, outage.node)
            start = up
    yield stage._replace(start=start)


def _join_alike(stages: Iterable[Stage]) -> list[Stage]:
    """Return the stages, with one for those in a row that differ only in their times."""
    joined: list[Stage] = []
    for stage in stages:
        if joined and joined[-1]._replace(start=stage.start, end=stage.end) == stage:
            stage = stage._replace(start=joined.pop().start)
        joined.append(stage)
    return joined
