"""Failure detection held to SWIM's theory (Das, Gupta, Motivala 2002): first detection, false
positives, infection, load.

SWIM counts protocol periods in which all members act together, and a crash that happens between two
of them. `together` gives just that. Suspicions are what SWIM without its suspicion mechanism would
call detections.
"""

from __future__ import annotations

import gc
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from math import e, exp, hypot, log, sqrt
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from numpy.typing import NDArray

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.detection import FailureDetection
from priomon_core.events import Suspected
from priomon_core.messages import Claim, State
from priomon_core.metrics import Metric
from priomon_core.repair import Scuttlebutt
from priomon_core.swim import Means, Probe, Swim
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.network.links import LinkModel, Links, Loss
from tests.delays import constant

PERIOD = SECOND
MILLISECOND = SECOND // 1000
LAST = 20  # rounds in which everybody is probed once more, but for one in a hundred million
EULER = 0.5772
NOTED = f"{__name__}:Noted"

long = partial(pytest.param, marks=pytest.mark.verify)


@pytest.fixture(autouse=True)
def _no_collector() -> Iterator[None]:
    gc.disable()  # as experiments do
    yield
    gc.enable()


def members(
    count: int,
    seed: int,
    *,
    together: bool = False,
    loss: float = 0.0,
    delay: int = MILLISECOND,
    **detection: Any,
) -> Driver:
    """A cluster in which all know each other and nobody has anything to tell but who is alive."""
    driver = Driver(
        Clock(),
        [Metric("load", "", 1.0)],
        GossipSettings(period=PERIOD),
        Scuttlebutt,
        [[peer for peer in range(count) if peer != node] for node in range(count)],
        Links(count, seed, LinkModel(constant(delay), Loss(loss))),
        [np.zeros((1, 1))] * count,
        1_000_000 * SECOND,
        seed,
        together,
        detection=DetectionSettings(**{"detector": "swim"} | detection),
    )
    driver.introduce_all()
    return driver


# First detection


class Noted(Swim):
    """Notes when it probes whom, in `probed`, as (ns, key)."""

    def __init__(self, means: Means, settings: DetectionSettings, period: int) -> None:
        super().__init__(means, settings, period)
        self.probed: list[tuple[int, int]] = []

    def contacted(self, key: int, now: int) -> None:
        """See `Detector.contacted`."""
        super().contacted(key, now)
        self.probed.append((now, key))


def probes(driver: Driver) -> dict[int, list[int]]:
    """When (ns) each node, given by its key, was probed by any other."""
    found: dict[int, list[int]] = {}
    for node in driver.nodes:
        assert node.detection is not None and isinstance(node.detection.detector, Noted)
        for at, key in node.detection.detector.probed:
            found.setdefault(key, []).append(at)
    return {key: sorted(times) for key, times in found.items()}


def mean_wait(driver: Driver, moments: NDArray[np.int64]) -> float:
    """Periods from these moments until a node is probed next, on average over all nodes."""
    return (
        float(
            np.mean(
                [
                    np.array(times)[np.searchsorted(times, moments)] - moments
                    for times in probes(driver).values()
                ]
            )
        )
        / PERIOD
    )


@pytest.mark.parametrize(("nodes", "rounds"), [(50, 800), long(200, 200), long(1000, 50)])
def test_a_node_is_probed_within_as_many_periods_as_swim_says(nodes: int, rounds: int) -> None:
    """Somebody probes a given node after e / (e - 1) periods on average, that of the probe
    included, whatever their number.
    """
    driver = members(nodes, 1, together=True, detector=NOTED)
    driver.clock.run_to((rounds + LAST) * PERIOD)
    wait = 1 + mean_wait(driver, np.arange(1, rounds) * PERIOD)
    print(f"\n{nodes} nodes, common rounds: {wait:.3f} periods, SWIM {e / (e - 1):.3f}", end="")
    assert wait == pytest.approx(e / (e - 1), rel=0.02)


@pytest.mark.parametrize(("nodes", "rounds"), [(50, 800), long(200, 200), long(1000, 50)])
def test_without_common_rounds_a_node_is_probed_within_a_period(nodes: int, rounds: int) -> None:
    """Each of N - 1 others comes to it within t periods with a chance of t / (N - 1), so the first
    of them after (N - 1) / N.
    """
    driver = members(nodes, 1, detector=NOTED)
    driver.clock.run_to((rounds + LAST) * PERIOD)
    wait = mean_wait(driver, np.arange(PERIOD, rounds * PERIOD, PERIOD // 20))
    print(
        f"\n{nodes} nodes, rounds of their own: {wait:.3f} periods, expected {1 - 1 / nodes:.3f}",
        end="",
    )
    assert wait == pytest.approx(1 - 1 / nodes, rel=0.03)


@pytest.mark.parametrize("together", [True, False])
def test_a_crash_is_suspected_a_period_after_the_next_probe_begins(together: bool) -> None:
    """So with common rounds and a crash just before one, the first suspicion comes after as many
    periods as SWIM counts.
    """
    for seed in range(20):
        driver = members(50, seed, together=together, detector=NOTED)
        crash = 3 * PERIOD - 1 if together else 3 * PERIOD + seed * PERIOD // 20
        driver.clock.run_to(crash)
        driver.stop(0)
        driver.clock.run_to(crash + 12 * PERIOD)
        key = int(driver.publications.keys[driver.slots[0]])
        suspected = min(
            at
            for at, _, event in driver.take_membership_events()
            if isinstance(event, Suspected) and event.key == key
        )
        # One that is on its way fails as well.
        begun = next(at for at in probes(driver)[key] if at > crash - MILLISECOND)
        assert suspected == begun + PERIOD


# False positives


class Plain(Swim):
    """Counts failed probes in `failed`, and does nothing about them: no suspicion, no local health."""

    failed = 0

    def _judge(self, key: int, probe: Probe, now: int) -> None:
        self.failed += 1


class AsPublished(Plain):
    """SWIM to the letter: others are asked once, the target is not pinged again, and it answers
    nobody but them.
    """

    def __init__(self, means: FailureDetection, settings: DetectionSettings, period: int) -> None:
        super().__init__(means, settings, period)
        self.means = means
        self.count = settings.indirect_probes
        self.asked: set[int] = set()  # nodes that others were asked about

    def _repeat(self, key: int, probe: Probe, now: int) -> None:
        if now < probe.ask_at:
            probe.ping_at = probe.ask_at
            return
        self.asked.add(key)
        probe.rounds, probe.ping_at = 1, probe.expires_at
        for helper in self.means.helpers(key, self.count):
            probe.helpers.setdefault(helper, False)
            self.means.ask(helper, key)

    def heard(self, key: int, now: int) -> None:
        """See `Detector.heard`.

        The target also answers the node that asks, which SWIM does not know.
        """
        if key not in self.asked or self.means.indirect.get(key, (0, 0))[1] == now:
            self.asked.discard(key)
            super().heard(key, now)

    def _judge(self, key: int, probe: Probe, now: int) -> None:
        self.asked.discard(key)
        super()._judge(key, probe, now)


def failed_probes(
    detector: type[Plain], helpers: int, loss: float, nodes: int, periods: int
) -> float:
    """Failed probes per member and period."""
    driver = members(
        nodes, 1, loss=loss, detector=f"{__name__}:{detector.__name__}", indirect_probes=helpers
    )
    driver.clock.run_to(periods * PERIOD)
    return sum(node.detection.detector.failed for node in driver.nodes) / nodes / (periods - 1.5)  # type: ignore[union-attr, attr-defined]


@pytest.mark.parametrize(("helpers", "periods"), [(1, 400), long(3, 1500)])
def test_false_positives_are_those_of_swims_formula(helpers: int, periods: int) -> None:
    """In a period in which a live member is probed at all, (1 - p^2)(1 - q p^4)^k q e^q / (e^q - 1)
    probes of it fail.
    """
    nodes, p = 100, 0.95
    formula = (1 - p**2) * (1 - p**4) ** helpers * e / (e - 1)
    probed = 1 - exp(-1)  # the chance that anybody probes a given member in a period
    found = failed_probes(AsPublished, helpers, 1 - p, nodes, periods) / probed
    error = sqrt(formula / (nodes * periods * probed))
    print(f"\n{helpers} helpers: {found:.3e} +-{error:.1e}, SWIM {formula:.3e}", end="")
    assert found == pytest.approx(formula, abs=3 * error)


@pytest.mark.parametrize(("helpers", "periods"), [(1, 100), long(3, 400)])
def test_asking_three_times_and_answering_by_two_ways_fails_as_seldom_as_it_should(
    helpers: int, periods: int
) -> None:
    """The product's own probe: twice direct; then three times direct or through helpers, to whom
    the target also answers.
    """
    nodes, p = 100, 0.6
    through = p**2 * (1 - (1 - p) * (1 - p**2))
    formula = (1 - p**2) ** 2 * ((1 - p**2) * (1 - through) ** helpers) ** 3
    found = failed_probes(Plain, helpers, 1 - p, nodes, periods)
    error = sqrt(formula / (nodes * periods))
    swim = (1 - p**2) * (1 - p**4) ** helpers
    print(
        (
            f"\n{helpers} helpers, {1 - p:.0%} loss: {found:.3e} +-{error:.1e}, "
            f"expected {formula:.3e}, SWIM {swim:.3e}"
        ),
        end="",
    )
    assert found == pytest.approx(formula, abs=3 * error + 0.03 * formula)


# Infection


def infection(nodes: int, seed: int) -> list[float]:
    """Periods until 10, 50 and 90 % of the nodes know a claim that one of them begins: it has
    refuted what nobody else has heard.
    """
    driver = members(nodes, seed)
    start = 3 * PERIOD
    driver.clock.run_to(start)
    accuser, key = (int(driver.publications.keys[driver.slots[index]]) for index in (1, 0))
    watches = [node.detection for node in driver.nodes if node.detection is not None]
    watches[0].membership.apply_claim(Claim(key, State.SUSPECT, 0, accuser), start)
    times, shares = [], iter((0.1, 0.5, 0.9))
    share = next(shares)
    while len(times) < 3:
        driver.clock.run_to(driver.now + PERIOD // 20)
        know = 1 + sum(watch.membership.peer_state(key) is not None for watch in watches[1:])
        while len(times) < 3 and know >= share * nodes:
            times.append((driver.now - start) / PERIOD)
            share = next(shares, 1.0)
    return times


def model(nodes: int, seed: int) -> list[float]:
    """The same in a cluster without a protocol: each member meets another once in a period, and
    then both know.
    """
    random = np.random.default_rng(seed)
    phases = np.sort(random.random(nodes))
    know = np.zeros(nodes, bool)
    know[random.integers(nodes)] = True
    counts, times = [], []
    for period in range(40):
        for member, other in enumerate(random.integers(nodes - 1, size=nodes)):
            met = other + (other >= member)
            know[[member, met]] = know[member] or know[met]
            counts.append(int(know.sum()))
        times += (period + phases).tolist()
    return [times[np.searchsorted(counts, share * nodes)] for share in (0.1, 0.5, 0.9)]


@pytest.mark.parametrize(("nodes", "runs"), [(50, 40), long(200, 20), long(1000, 8)])
def test_claims_infect_as_swim_says(nodes: int, runs: int) -> None:
    """x(t) = n / (1 + (n - 1) exp(-(2 - 1/n) t)) takes meetings for random in time; the model lets
    each member act once in a period.

    The formula is of means. While few know, chance delays, by Euler's constant over the rate: that
    is the mean of -log W / rate, with W, exponential, the size of a branching process over its
    mean.
    """
    rate = 2 - 1 / nodes
    found = np.array([infection(nodes, seed) for seed in range(runs)])
    expected = np.array([model(nodes, seed) for seed in range(4 * runs)])
    half, middle = found[:, 1].mean(), (found[:, 2] - found[:, 0]).mean()
    error = hypot(found[:, 1].std(ddof=1) / sqrt(runs), expected[:, 1].std(ddof=1) / sqrt(4 * runs))
    late, spread = (log(nodes - 1) + EULER) / rate, 2 * log(9) / rate
    print(
        f"\n{nodes} nodes: half know after {half:.2f} +-{error:.2f} periods, "
        f"model {expected[:, 1].mean():.2f}, SWIM {late:.2f};"
        f" from 10 to 90 % {middle:.2f}, model {(expected[:, 2] - expected[:, 0]).mean():.2f}, "
        f"SWIM {spread:.2f}",
        end="",
    )
    assert half == pytest.approx(expected[:, 1].mean(), abs=3 * error)
    assert half == pytest.approx(late, rel=0.12)
    assert middle == pytest.approx(spread, rel=0.08)


# Load


@pytest.mark.parametrize("nodes", [50, 200, long(1000)])
def test_load_does_not_grow_with_the_cluster(nodes: int) -> None:
    """Two messages per member and period, as in SWIM: the digest that there is anyway and an ack,
    of 35 B with all headers.
    """

    def sent(detector: str) -> tuple[float, float]:
        driver = members(nodes, 1, detector=detector)
        driver.clock.run_to(5 * PERIOD)
        before = driver.traffic.messages_sent, sum(driver.traffic.bytes_sent)
        driver.clock.run_to(25 * PERIOD)
        return (driver.traffic.messages_sent - before[0]) / nodes / 20, (
            sum(driver.traffic.bytes_sent) - before[1]
        ) / nodes / 20

    watched, alone = sent("swim"), sent("none")
    print(
        (
            f"\n{nodes} nodes: {watched[0]:.2f} messages per member and period; "
            f"detection costs {watched[1] - alone[1]:.1f} B"
        ),
        end="",
    )
    assert watched[0] == pytest.approx(2, rel=0.03)
    assert watched[1] - alone[1] == pytest.approx(35, rel=0.1)


@pytest.mark.verify
def test_lifeguards_rules_prevent_most_false_deaths_where_nodes_are_blocked() -> None:
    """A small form of the experiment in results/README.md, which replaces parts of nodes and so
    needs plain Python.
    """
    program = (
        "import measure_detection as it; it.ANOMALIES = ((4, 8192, 256),); it.blocked(size=16)"
    )
    docs, plain = Path(__file__).parents[2] / "docs", os.environ | {"PRIOMON_PURE": "1"}
    told = subprocess.run(
        [sys.executable, "-c", program],
        cwd=docs,
        env=plain,
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    without, with_rules = (
        int(healthy) + int(blocked)
        for healthy, blocked in re.findall(r"in all: +(\d+)\D+(\d+) at blocked", told)
    )
    assert with_rules < without / 5
