"""Measures failure detection where it takes minutes: what `tests/truth/test_swim.py` does not.

python docs/measure_detection.py loss       1,000 nodes, 20 % loss, ten minutes: false deaths, and how soon a crash is known
python docs/measure_detection.py blocked    Lifeguard's experiment: false deaths with its parts and without (with PRIOMON_PURE=1)
python docs/measure_detection.py split      two halves of 1,000 nodes, apart for an hour: how soon they are one again
python docs/measure_detection.py churn      100,000 departures and arrivals: what nodes keep, and the process' memory
python docs/measure_detection.py detectors  draws the sweep that `python -m priomon_sim sweep
scenarios/detectors.yaml` has stored
"""

from __future__ import annotations

import gc
import sys
from bisect import insort
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any

import numpy as np
import psutil

from priomon_core import IS_COMPILED
from priomon_core import node as node_module
from priomon_core.config import SECOND
from priomon_core.detection import FailureDetection
from priomon_core.identity import Address
from priomon_core.messages import Claim, Message
from priomon_core.strategy import Outbox, Peer
from priomon_core.swim import Awareness
from priomon_results.plots.chart import Chart
from priomon_results.plots.render import save_chart
from priomon_results.stats.quantiles import median
from priomon_results.store import Store
from priomon_results.sweep.plots import line_panel
from priomon_results.sweep.table import read_table
from priomon_sim.engine.driver import Backlog, Driver
from priomon_sim.runner import build as world_module
from priomon_sim.runner import probes
from priomon_sim.runner.build import Simulation, build_simulation
from priomon_sim.runner.events import EventDispatcher
from priomon_sim.scenario.document import load

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parent / "tests" / "core"))
from cluster import CODEC, DELAY, Cluster, Member  # noqa: E402

PICTURE = HERE / "pictures" / "detectors.png"
SWEEP = HERE.parent / "results" / "detectors" / "detectors-sweep.db"
PERIOD = SECOND


def world(text: str) -> Simulation:
    """The world of a scenario, which is given as YAML."""
    with TemporaryDirectory() as folder:
        path = Path(folder) / "detection.yaml"
        path.write_text(f"start: known\nworkload: {{kind: synthetic}}\n{text}")
        return build_simulation(load(path))


def live(running: Simulation, seconds: int) -> dict[str, Any]:
    """Let time pass to that second; returns what the summary of a run says of detection."""
    driver, chronicle = running.driver, running.dispatcher
    while driver.now < seconds * SECOND:
        driver.clock.run_to(driver.now + SECOND)
        chronicle.dispatch_until(
            driver.now,
            driver.take_membership_events(),
            lambda life: np.flatnonzero(driver.versions[:, life]).tolist(),
        )
    return chronicle.verdicts.summary(PERIOD)


# Loss

LOSS = """
nodes: {nodes}
duration: 601 s
seed: {seed}
network: {{latency: {{kind: uniform, low: 10 ms, high: 100 ms}}, loss: 20 %}}
detection: {{detector: swim}}
faults: [{{kind: crash, at: 500 s, nodes: 1}}]
"""


def loss(nodes: int = 1000) -> None:
    """Ten minutes of loss, with one crash towards the end."""
    for seed in (1, 2):
        running = world(LOSS.format(nodes=nodes, seed=seed))
        found = live(running, 600)
        print(
            f"seed {seed}: false suspicions {found['false_suspicions']}, "
            f"false deaths {found['false_deaths']}"
        )
        print(
            (
                "  the crash, in periods: "
                f"{ ({name: times and times['max'] for name, times in found['periods'].items()}) }"
            ),
            flush=True,
        )


# Lifeguard's experiment

BLOCKED = """
nodes: {size}
duration: 150 s
sample_every: 60 s
seed: {seed}
metrics: {{memory: {{enabled: false}}, network: {{enabled: false}}, storage: {{enabled: false}}}}
gossip: {{strategy: scuttlebutt}}
network: {{latency: {{kind: uniform, low: 1 ms, high: 20 ms}}}}
detection: {{detector: swim, longest_suspicion: {longest}}}
faults: [{{kind: starve, at: 15 s, lasts: 120 s, nodes: {nodes}, blocked: {blocked} ms, running: {running} ms}}]
"""
# Nodes, mean ms blocked, mean ms running between.
ANOMALIES = ((4, 16384, 256), (8, 8192, 1024), (16, 2048, 256))
LATELY = 18 * SECOND  # for so long a node that was blocked does not count as healthy


class Blocking(Driver):
    """Nodes that stand still only send nothing and take nothing in, while their timers run: slow is
    the handling of messages.
    """

    def __init__(self, *arguments: Any, **named: Any) -> None:
        super().__init__(*arguments, **named)
        self._unsent: dict[int, Outbox] = {}

    def pause(self, index: int) -> None:
        """See `Driver.pause`."""
        self._frozen.setdefault(index, Backlog())

    def resume(self, index: int) -> None:
        """See `Driver.resume`: first goes out what waited, then comes in what did."""
        frozen = self._frozen.pop(index)
        self._send(index, self._unsent.pop(index, []), self.now)
        for message, source in frozen.messages:
            self._receive(index, message, source, self.now)

    def _send(self, index: int, outbox: Outbox, now: int) -> None:
        if index in self._frozen:
            self._unsent.setdefault(index, []).extend(outbox)
            outbox.clear()
        else:
            super()._send(index, outbox, now)

    def _receive(self, index: int, message: Message, source: int, now: int) -> None:
        if index in self._frozen:
            self._frozen[index].receive(message, source, now)
        else:
            super()._receive(index, message, source, now)


class Indifferent(Awareness):
    """Trusts its own judgement always."""

    __slots__ = ()

    def worsen(self, by: int = 1) -> None:
        """See `Awareness.worsen`."""


class Bare(FailureDetection):
    """A watch without the parts of Lifeguard: no local health, and no word to the accused but by
    claim.

    The third part, suspicions that confirmations shorten, is off where the longest is no longer
    than the shortest.
    """

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.awareness = Indifferent()

    def accuse(self, key: int, now: int, rule: str) -> None:
        """See `Means.accuse`."""
        self.membership.suspect(key, now, rule)

    def _accusation(self, peer: Peer) -> tuple[Claim, ...]:
        return ()


def blocked(seeds: Sequence[int] = (1,), size: int = 128) -> None:
    """False deaths at healthy nodes, of nodes that were not blocked; messages and bytes of all
    nodes.
    """
    if IS_COMPILED:
        sys.exit("parts of nodes can be replaced in plain Python only: set PRIOMON_PURE=1")
    world_module.Driver = Blocking  # type: ignore[misc]
    totals: dict[str, list[int]] = {}
    for kind, longest in ((Bare, 1), (FailureDetection, 6)):
        node_module.FailureDetection = kind  # type: ignore[misc]
        name = "without" if kind is Bare else "with"
        for nodes, duration, interval in ANOMALIES:
            for seed in seeds:
                text = BLOCKED.format(
                    size=size,
                    seed=seed,
                    longest=longest,
                    nodes=nodes,
                    blocked=duration,
                    running=interval,
                )
                running = world(text)
                actions, driver = running.plan.timeline.actions, running.driver
                found = live(
                    replace(
                        running, dispatcher=EventDispatcher(actions, driver.generations, LATELY)
                    ),
                    150,
                )["false_deaths"]
                figures = (
                    found["healthy"],
                    found["starved observer"],
                    driver.traffic.messages_sent,
                    sum(driver.traffic.bytes_sent),
                )
                totals[name] = [
                    a + b for a, b in zip(totals.get(name, [0] * 4), figures, strict=True)
                ]
                print(
                    (
                        f"{name:7} {nodes:2} nodes, {duration:6,} and {interval:5,} ms, "
                        f"seed {seed}: {_false(figures)}"
                    ),
                    flush=True,
                )
    for name, figures in totals.items():
        print(f"{name:7} in all: {_false(figures)}; {figures[2]:,} messages, {figures[3]:,} B")


def _false(figures: Sequence[int]) -> str:
    return f"{figures[0]:6,} false deaths at healthy nodes, {figures[1]:5,} at blocked ones"


# A long split

SPLIT = """
nodes: {nodes}
duration: {end} s
sample_every: 60 s
metrics: {{memory: {{enabled: false}}, network: {{enabled: false}}, storage: {{enabled: false}}}}
gossip: {{strategy: scuttlebutt}}
network: {{latency: {{kind: uniform, low: 5 ms, high: 50 ms}}}}
detection: {{detector: swim}}
faults: [{{kind: partition, at: 20 s, lasts: {lasts} s, nodes: 50 %}}]
"""


def split(nodes: int = 1000, lasts: int = 3600) -> None:
    """Two halves part and meet again. Healed means that everybody holds everybody alive."""
    end = 20 + lasts
    driver = world(SPLIT.format(nodes=nodes, lasts=lasts, end=lasts + 200)).driver
    for seconds in [*range(20, end, 60), *range(end, lasts + 200)]:
        driver.clock.run_to(seconds * SECOND)
        driver.take_membership_events()  # it would else grow
        held = probes.live_counts(driver)
        assert held is not None
        if seconds >= end or seconds % 600 == 20:
            print(
                (
                    f"{seconds:5,} s: nodes hold {held.min():,} to {held.max():,} alive, "
                    f"the median {median(held):,.0f}"
                ),
                flush=True,
            )
        if seconds > end and (held == nodes).all():
            print(f"healed {seconds - end} s after the split of {lasts:,} s had ended")
            return


# Churn

NAMES, STEADY, EVENTS = 60, 10, 100_000
PACE = 0.1  # mean s between two departures
AWAY = 1.0  # mean s until a node is back


class Busy(Cluster):
    """The cluster in memory that the core's tests use, which keeps nothing of what is over."""

    def _flush(self, member: Member) -> None:
        at = (
            {other.identity.address: other for other in self.members.values() if other.up}
            if member.node.outbox
            else {}
        )
        for peer, message in member.node.outbox:
            if (there := at.get(peer)) is not None:
                data = CODEC.encode(message, member.replica, self.now)
                self._at(
                    self.now + DELAY, partial(self._take, there, member.identity.address, data)
                )
        member.node.outbox.clear()
        member.detection.events.clear()

    def _take(self, member: Member, source: Address, data: bytes) -> None:
        if member.up:
            member.node.receive(CODEC.decode(data, member.replica), source, self.now)
            self._meet(member)
            self._flush(member)


def churn(events: int = EVENTS) -> None:
    """Nodes come and go as a Poisson process; half of those that go crash, and a tenth of those
    that come have new names.
    """
    cluster, random, process = Busy(NAMES, tombstone=60 * SECOND), Random(1), psutil.Process()
    gc.enable()
    gc.freeze()  # what has been loaded need not be looked through again
    steady = [cluster.members[f"n{i}"] for i in range(STEADY)]
    done, fresh, due = 0, NAMES, random.expovariate(1 / PACE)
    back: list[tuple[float, str, int]] = []
    for step in range(21):
        while done < events * step // 20:
            if back and back[0][0] <= due:
                when, name, generation = back.pop(0)
                cluster.run(when - cluster.now / SECOND)
                cluster.start(name, generation, f"10.1.{int(name[1:]) >> 8}.{int(name[1:]) & 255}")
            else:
                cluster.run(due - cluster.now / SECOND)
                name, generation = _depart(cluster, random)
                if random.random() < 0.1:
                    del cluster.members[name]
                    name, generation, fresh = f"n{fresh}", 0, fresh + 1
                insort(back, (due + random.expovariate(1 / AWAY), name, generation + 1))
                due += random.expovariate(1 / PACE)
            cluster.everybody.clear()
            done += 1
        kept = ", ".join(f"{most} {name}" for name, most in _kept(steady).items())
        rss = process.memory_info().rss / 2**20
        print(
            f"{done:7,} events, {cluster.now / SECOND:6,.0f} s: {rss:4.0f} MiB; at most {kept}",
            flush=True,
        )


def _depart(cluster: Busy, random: Random) -> tuple[str, int]:
    """Let somebody go; returns the name and generation."""
    name = random.choice([name for name in cluster.live() if int(name[1:]) >= STEADY])
    if random.random() < 0.5:
        cluster.leave(name)
    else:
        cluster.crash(name)
    return name, cluster.members[name].identity.generation


def _kept(members: Sequence[Member]) -> dict[str, int]:
    """The largest size of each table among nodes that run throughout."""
    sizes = []
    for member in members:
        membership, holdings = member.detection.membership, member.replica.latest
        size = {
            "origins": len(holdings.keys),
            "names": len(holdings._generations),
            "beliefs": len(membership.peer_states),
        }
        size |= {
            "tombstones": len(membership.departed),
            "refusals": len(membership.refused),
            "claims": membership.claims.count,
        }
        sizes.append(size)
    return {name: max(size[name] for size in sizes) for name in sizes[0]}


# Detectors side by side

MEASURES = ("99 % hold it dead", "false deaths", "bytes per node")
USUAL = {"network.loss": 0.1, "nodes": 50, "faults.1.nodes": 0.0}


def detectors() -> None:
    """A panel for each measure and setting, a line for each detector: medians of the seeds."""
    with Store(SWEEP, readonly=True) as store:
        table = read_table(store)
    panels = []
    for measure in MEASURES:
        for path in USUAL:
            others = {other: usual for other, usual in USUAL.items() if other != path}
            rows = [
                row
                for row in table.rows_of(measure)
                if all(row.axes[other] == usual for other, usual in others.items())
            ]
            panels.append(line_panel(table, rows, path, "detection.detector"))
    note = (
        "50 nodes, 10 % loss, nobody starved, unless the axis says otherwise; medians of the seeds"
    )
    caption = f"{note}; where a line ends, 99 % did not know within 140 s"
    svg, _ = save_chart(
        Chart("Three nodes crash: who notices, and at what cost", caption, panels, len(USUAL), 240),
        PICTURE.with_suffix(""),
    )
    svg.unlink()
    for row in table.rows:
        if row.measure in MEASURES:
            print(
                ", ".join(f"{path.rpartition('.')[2]} {value}" for path, value in row.axes.items()),
                "|",
                row.measure,
                row.median,
            )


MODES: dict[str, Callable[[], None]] = {
    "loss": loss,
    "blocked": blocked,
    "split": split,
    "churn": churn,
    "detectors": detectors,
}


def main(arguments: Sequence[str]) -> int:
    """Measure what is asked for; returns the exit code."""
    if len(arguments) != 1 or arguments[0] not in MODES:
        print(__doc__, file=sys.stderr)
        return 2
    # A simulation makes hardly any cycles, and looking for them takes a third of the time.
    gc.disable()
    MODES[arguments[0]]()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
