"""Watches a simulated run for a recorder: which message taught a node what, and what all nodes know
as time goes by.

It changes nothing.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Sequence
from typing import Any, Literal

import numpy as np
import simpy

from priomon_results.recording import Recorder, select_tracked_slots, snapshot_interval
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.engine.traffic import DeliveryLog
from priomon_sim.faults.actions import (
    CutLinks,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
)
from priomon_sim.runner import probes
from priomon_sim.runner.build import Simulation
from priomon_sim.scenario.document import Scenario


class ReplayRecorder:
    """The witness of a run, which begins to record when `attach` is called."""

    def attach(self, world: Simulation) -> None:
        """Record a world from its start on."""
        self._world, driver = world, world.driver
        self.recorder = Recorder(
            world.plan.metrics,
            driver.generations.node,
            select_tracked_slots(driver.generations.slots),
        )
        world.dispatcher.recorder = self.recorder
        self._log = DeliveryLog(
            self.recorder.tracks.tolist(), self.recorder.versions, self.recorder.record_arrivals
        )
        driver.delivery_logs.append(self._log)
        driver.clock.process(
            self._look_again(
                snapshot_interval(
                    world.scenario.duration, world.scenario.nodes, len(world.plan.metrics)
                )
            )
        )

    def _look_again(self, every: int) -> Generator[simpy.Event, Any, None]:
        driver = self._world.driver
        while True:
            self._log.flush()
            held = driver.versions[np.ix_(np.array(driver.slots), self.recorder.tracks)]
            # What no message explains: knowledge of the start, or a new life without any.
            self.recorder.record_versions(driver.now, held)
            self.recorder.record_snapshot(probes.take_snapshot(self._world), driver.true_values())
            yield driver.clock.timeout(every)

    def finish(self, places: Sequence[tuple[float, float]], code: str) -> bytes:
        """The recording so far, as bytes.

        `places` are those of the nodes in a picture, `code` is the version that ran.
        """
        world = self._world
        self._log.flush()
        about = replay_header(
            world.scenario,
            "sim",
            world.driver.generations.names,
            world.plan.timeline.actions,
            world.driver.now,
            code,
        )
        about["cost"] = (
            sum(world.driver.traffic.bytes_sent)
            / world.scenario.nodes
            / max(1, world.driver.now)
            * 1e9
        )
        return self.recorder.finish(
            about,
            publications_of(world.driver.publications, self.recorder.tracks),
            places,
            list(world.plan.graph.edges()),
        )


def publications_of(ledger: PublicationLog, slots: Iterable[int]) -> list[tuple[Any, Any]]:
    """The times and levels of all publications of some lives, as `Recorder.finish` takes them."""
    ends = [(slot, int(ledger.newest[slot]) + 1) for slot in slots]
    return [(ledger.times[slot, 1:end], ledger.levels[slot, 1:end]) for slot, end in ends]


def replay_header(
    scenario: Scenario,
    mode: Literal["sim", "live"],
    names: Sequence[str],
    actions: Sequence[TimedAction],
    now: int,
    code: str,
) -> dict[str, Any]:
    """What a recording of `now` ns says of its run."""
    return {
        **{
            "name": scenario.name,
            "description": scenario.description,
            "nodes": scenario.nodes,
            "seed": scenario.seed,
        },
        **{
            "strategy": scenario.gossip.strategy,
            "period": scenario.gossip.period / 1e9,
            "start": scenario.start,
            "mode": mode,
        },
        **{
            "detects": scenario.detection.detector != "none",
            "code": code,
            "duration": now,
            "names": list(names),
        },
        "faults": replay_faults(actions, now, len(names)),
    }


def replay_faults(actions: Sequence[TimedAction], now: int, count: int) -> list[dict[str, Any]]:
    """What goes wrong up to `now` (ns) in a run of `count` nodes: {kind, from, until, nodes} each,
    in seconds.

    `until` is None for what does not end. Of a partition, `nodes` are the smaller side, and both
    directions are one trouble. They are `apart` if nothing passes between them and all others, so
    that no news finds another way.
    """
    found: list[dict[str, Any]] = []
    open_: dict[tuple[str, int], dict[str, Any]] = {}

    def begin(
        key: tuple[str, int], when: int, kind: str, nodes: Sequence[int], **more: Any
    ) -> None:
        open_[key] = {"kind": kind, "from": when / 1e9, "until": None, "nodes": [*nodes], **more}
        found.append(open_[key])

    def end(key: tuple[str, int], when: int) -> None:
        if key in open_:
            open_.pop(key)["until"] = when / 1e9

    for when, action in actions:
        if when > now:
            break
        match action:
            case StopNode(node, announced):
                end(("still", node), when)
                begin(("down", node), when, "leave" if announced else "crash", [node])
            case StartNode(node):
                end(("down", node), when)
            case PauseNode(node, kind):
                begin(("still", node), when, kind, [node])
            case ResumeNode(node):
                end(("still", node), when)
            case CutLinks(number, sources, targets):
                inside = sorted(
                    sources
                    if (len(sources), min(sources)) < (len(targets), min(targets))
                    else targets
                )
                other = next(
                    (
                        one
                        for one in found
                        if one["from"] == when / 1e9
                        and one.get("apart") is False
                        and one["nodes"] == inside
                    ),
                    None,
                )
                if other is None:
                    begin(("cut", number), when, "partition", inside, apart=False)
                else:
                    other["apart"] = len(sources) + len(targets) == count
            case HealLinks(number):
                end(("cut", number), when)
            case DegradeLinks(number, nodes):
                begin(("change", number), when, "degrade", sorted(nodes))
            case RestoreLinks(number):
                end(("change", number), when)
            case SkewClock(node):
                begin(("skew", node), when, "skew", [node])
    return found
