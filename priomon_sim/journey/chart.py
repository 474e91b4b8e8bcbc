"""Draws a journey as a sequence chart: a row for each node on its way, and time to the right."""

import math
from collections import Counter

from priomon_results.plots.chart import GRID, MUTED, PALETTE, Axis, Chart, Panel
from priomon_sim.journey.model import Journey, Outcome, Part, Stage
from priomon_sim.journey.stages import list_stages, split_delay
from priomon_sim.journey.words import describe_change, describe_outcome

BLUE, RED, GREEN, PINK, ORANGE, SKY, _ = PALETTE
COLOURS = {
    Part.SAMPLING: SKY,
    Part.FILTER: PINK,
    Part.WAITING: ORANGE,
    Part.RECOVERING: RED,
    Part.FLIGHT: BLUE,
}
ROW_PX = 30
MAX_NAMED_ROWS = 26
BAR_PX = 7.0


def draw_journey(journey: Journey) -> Chart:
    """Return the chart of a journey. Its legend has the time of each part."""
    way = [journey.change.node, *(hop.target for hop in journey.hops)]
    rows = range(len(way))
    named = {*rows[:: math.ceil(len(way) / MAX_NAMED_ROWS)][:-1], rows[-1]}
    seconds = journey.delay / 1e9 or 1.0
    panel = Panel(
        Axis("time since the change (s)", -0.015 * seconds, 1.015 * seconds, is_time=True),
        Axis("", 0.4 - len(way), 0.6, names={-row: journey.names[way[row]] for row in named}),
    )
    for row in named:
        panel.line([-math.inf, math.inf], [-row, -row], GRID, width=1)
    stages = list_stages(journey)
    for part, time in split_delay(journey).items():
        for stage in stages:
            if stage.part is part:
                _draw_stage(panel, journey, stage, f"{part} {time / 1e9:,.2f} s")
    _draw_events(panel, journey)
    title = f"{describe_change(journey)} {describe_outcome(journey)}"
    return Chart(title, "", [panel], height=50 + ROW_PX * min(len(way), MAX_NAMED_ROWS))


def _draw_stage(panel: Panel, journey: Journey, stage: Stage, label: str) -> None:
    x = [(at - journey.change.began) / 1e9 for at in (stage.start, stage.end)]
    row = stage.hop or 0
    if stage.part is Part.FLIGHT:
        reach = 0.5 if journey.hops[row].delivery is None else 1
        panel.line(x, [-row, -row - reach], BLUE, label)
        return
    delivery = None if stage.hop is None else journey.hops[row].delivery
    if delivery is not None and delivery.sent < stage.start:  # in the buffer of a paused node
        row += 1
    half = BAR_PX / ROW_PX / 2
    panel.area(x, -row - half, -row + half, COLOURS[stage.part], label, opacity=1)


def _draw_events(panel: Panel, journey: Journey) -> None:
    def place(at: int) -> float:
        return (at - journey.change.began) / 1e9

    if readings := [place(reading.at) for reading in journey.readings]:
        panel.outlines(readings, [0] * len(readings), MUTED, "sample or check", 7)
    for row, hop in enumerate(journey.hops):
        failures = Counter(each.sent for each in hop.datagrams if each.has_failed)
        for at, count in failures.items():
            depths = [-row - (copy + 1) / (count + 1) for copy in range(count)]
            panel.markers([place(at)] * count, depths, RED, "failed attempt", 6)
        for request in (each for each in hop.datagrams if not each.has_update):
            if request.loss is None:
                panel.markers([place(request.sent)], [-row - 1], GREEN, "request", 7)
            else:
                panel.outlines([place(request.sent)], [-row - 1], GREEN, "lost request", 7)
    if journey.outcome is Outcome.ARRIVED:
        panel.markers([place(journey.ended)], [-len(journey.hops)], BLUE, "arrival")
