"""Tests of failure detection against SWIM's theory (Das, Gupta and Motivala, 2002).

They cover the time to first detection, false positives, dissemination and load. SWIM assumes
synchronous protocol periods and a crash between two of them, which `together` provides. A suspicion
here corresponds to a detection in SWIM without its suspicion mechanism.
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
from priomon_core.events import Suspected
from priomon_core.failure.detection import FailureDetection
from priomon_core.failure.swim import DetectorActions, Probe, Swim
from priomon_core.metrics import Metric
from priomon_core.repair import Scuttlebutt
from priomon_core.state.messages import Claim, State
from priomon_core.tree import Tree
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.network.links import LinkModel, Links, Loss
from tests.support.delays import constant

PERIOD = SECOND
MILLISECOND = SECOND // 1000
EXTRA_ROUNDS = 20  # in which every node is almost certain to be probed again
EULER = 0.5772
RECORDING = f"{__name__}:RecordingSwim"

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
    strategy: Any = Scuttlebutt,
    is_busy: bool = False,
    **detection: Any,
) -> Driver:
    """Return a cluster whose nodes all know each other. Values change only if it `is_busy`."""
    driver = Driver(
        Clock(),
        [Metric("load", "", 1.0)],
        GossipSettings(period=PERIOD),
        strategy,
        [[peer for peer in range(count) if peer != node] for node in range(count)],
        Links(count, seed, LinkModel(constant(delay), Loss(loss))),
        TrueValues([2.0 * np.arange(100 if is_busy else 1).reshape(-1, 1)] * count, PERIOD),
        PERIOD if is_busy else 1_000_000 * SECOND,
        seed,
        together,
        detection=DetectionSettings(**{"detector": "swim"} | detection),
    )
    driver.introduce_all()
    return driver


# First detection


class RecordingSwim(Swim):
    """A detector that records each probe in `probed`, as (time in ns, key)."""

    def __init__(self, means: DetectorActions, settings: DetectionSettings, period: int) -> None:
        super().__init__(means, settings, period)
        self.probed: list[tuple[int, int]] = []

    def contacted(self, key: int, now: int) -> None:
        """See `Detector.contacted`."""
        super().contacted(key, now)
        self.probed.append((now, key))


def probes(driver: Driver) -> dict[int, list[int]]:
    """Return the times (ns) at which each node was probed, by its key."""
    found: dict[int, list[int]] = {}
    for node in driver.nodes:
        assert node.detection is not None and isinstance(node.detection.detector, RecordingSwim)
        for at, key in node.detection.detector.probed:
            found.setdefault(key, []).append(at)
    return {key: sorted(times) for key, times in found.items()}


def mean_wait(driver: Driver, start_times: NDArray[np.int64]) -> float:
    """Return the mean number of periods from these times until a node's next probe."""
    return (
        float(
            np.mean(
                [
                    np.array(times)[np.searchsorted(times, start_times)] - start_times
                    for times in probes(driver).values()
                ]
            )
        )
        / PERIOD
    )


@pytest.mark.parametrize(("nodes", "rounds"), [(50, 800), long(200, 200), long(1000, 50)])
def test_mean_time_to_first_probe_matches_the_swim_paper(nodes: int, rounds: int) -> None:
    """The mean is e / (e - 1) periods at any cluster size, including the probe's own period."""
    driver = members(nodes, 1, together=True, detector=RECORDING)
    driver.clock.run_to((rounds + EXTRA_ROUNDS) * PERIOD)
    wait = 1 + mean_wait(driver, np.arange(1, rounds) * PERIOD)
    print(f"\n{nodes} nodes, common rounds: {wait:.3f} periods, SWIM {e / (e - 1):.3f}", end="")
    assert wait == pytest.approx(e / (e - 1), rel=0.02)


@pytest.mark.parametrize(("nodes", "rounds"), [(50, 800), long(200, 200), long(1000, 50)])
def test_mean_time_to_first_probe_is_one_period_when_timers_are_unsynchronized(
    nodes: int, rounds: int
) -> None:
    """Each of N - 1 nodes probes within t periods with chance t / (N - 1): a mean of 1 - 1/N."""
    driver = members(nodes, 1, detector=RECORDING)
    driver.clock.run_to((rounds + EXTRA_ROUNDS) * PERIOD)
    wait = mean_wait(driver, np.arange(PERIOD, rounds * PERIOD, PERIOD // 20))
    print(
        f"\n{nodes} nodes, rounds of their own: {wait:.3f} periods, expected {1 - 1 / nodes:.3f}",
        end="",
    )
    assert wait == pytest.approx(1 - 1 / nodes, rel=0.03)


@pytest.mark.verify
@pytest.mark.parametrize("together", [True, False])
def test_crash_is_suspected_one_period_after_the_next_probe(together: bool) -> None:
    """With synchronous rounds and a crash just before one, this gives SWIM's detection time."""
    for seed in range(20):
        driver = members(50, seed, together=together, detector=RECORDING)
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
        # A probe that is in flight fails too.
        begun = next(at for at in probes(driver)[key] if at > crash - MILLISECOND)
        assert suspected == begun + PERIOD


def periods_to_first_suspicion(strategy: Any, seed: int, is_busy: bool) -> float:
    """Return how long a crash goes unsuspected in a settled cluster of 50 nodes."""
    driver = members(50, seed, strategy=strategy, is_busy=is_busy)
    crash = 20 * PERIOD + seed * PERIOD * 37 // 100 % (4 * PERIOD)
    driver.clock.run_to(crash)
    driver.stop(seed % 50)
    driver.clock.run_to(crash + 10 * PERIOD)
    events = driver.take_membership_events()
    return (min(at for at, _, event in events if isinstance(event, Suspected)) - crash) / PERIOD


@pytest.mark.verify
@pytest.mark.parametrize(("is_busy", "documented"), [(False, 3), (True, 3)])
def test_time_to_first_suspicion_with_the_tree_strategy_matches_the_docs(is_busy, documented):
    """`tree` probes only silent neighbours, so it is slower than SWIM.

    See docs/design/failure-detection.md.
    """
    mean = np.mean([periods_to_first_suspicion(Tree, seed, is_busy) for seed in range(40)])
    print(f"\ntree, {'busy' if is_busy else 'idle'}: {mean:.2f} periods", end="")
    assert round(mean) == documented


# False positives


class CountingSwim(Swim):
    """A detector that only counts failed probes, without suspicions or local health."""

    failed = 0

    def _fail(self, key: int, probe: Probe, now: int) -> None:
        self.failed += 1


class PublishedSwim(CountingSwim):
    """SWIM exactly as published: one ping, one round of helpers, and answers only through them."""

    def __init__(self, means: FailureDetection, settings: DetectionSettings, period: int) -> None:
        super().__init__(means, settings, period)
        self.means = means
        self.count = settings.indirect_probes
        self.asked: set[int] = set()  # nodes that others were asked about

    def _retry(self, key: int, probe: Probe, now: int) -> None:
        if now < probe.ask_at:
            probe.ping_at = probe.ask_at
            return
        self.asked.add(key)
        probe.rounds, probe.ping_at = 1, probe.expires_at
        for helper in self.means.helpers(key, self.count):
            probe.helpers.setdefault(helper, False)
            self.means.ask(helper, key)

    def heard(self, key: int, now: int) -> None:
        """Ignore the target's direct answer to an indirect probe, which SWIM does not have."""
        if key not in self.asked or self.means.indirect.get(key, (0, 0))[1] == now:
            self.asked.discard(key)
            super().heard(key, now)

    def _fail(self, key: int, probe: Probe, now: int) -> None:
        self.asked.discard(key)
        super()._fail(key, probe, now)


def failed_probes(
    detector: type[CountingSwim], helpers: int, loss: float, nodes: int, periods: int
) -> float:
    """Return the failed probes per member and period."""
    driver = members(
        nodes, 1, loss=loss, detector=f"{__name__}:{detector.__name__}", indirect_probes=helpers
    )
    driver.clock.run_to(periods * PERIOD)
    return sum(node.detection.detector.failed for node in driver.nodes) / nodes / (periods - 1.5)  # type: ignore[union-attr, attr-defined]


@pytest.mark.parametrize(("helpers", "periods"), [(1, 400), long(3, 1500)])
def test_false_positive_rate_matches_the_formula_in_the_swim_paper(
    helpers: int, periods: int
) -> None:
    """In a period in which a member is probed, (1 - p^2)(1 - p^4)^k e / (e - 1) probes fail."""
    nodes, p = 100, 0.95
    formula = (1 - p**2) * (1 - p**4) ** helpers * e / (e - 1)
    probed = 1 - exp(-1)  # the chance that a given member is probed in a period
    found = failed_probes(PublishedSwim, helpers, 1 - p, nodes, periods) / probed
    error = sqrt(formula / (nodes * periods * probed))
    print(f"\n{helpers} helpers: {found:.3e} +-{error:.1e}, SWIM {formula:.3e}", end="")
    assert found == pytest.approx(formula, abs=3 * error)


@pytest.mark.parametrize(("helpers", "periods"), [(1, 100), long(3, 400)])
def test_failure_rate_of_probes_with_retries_matches_the_formula(
    helpers: int, periods: int
) -> None:
    """PrioMon pings twice, then tries three times both directly and through helpers."""
    nodes, p = 100, 0.6
    through = p**2 * (1 - (1 - p) * (1 - p**2))
    formula = (1 - p**2) ** 2 * ((1 - p**2) * (1 - through) ** helpers) ** 3
    found = failed_probes(CountingSwim, helpers, 1 - p, nodes, periods)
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
    """Return the periods until 10%, 50% and 90% of the nodes know of one node's refutation."""
    driver = members(nodes, seed)
    start = 3 * PERIOD
    driver.clock.run_to(start)
    accuser, key = (int(driver.publications.keys[driver.slots[index]]) for index in (1, 0))
    detections = [node.detection for node in driver.nodes if node.detection is not None]
    detections[0].membership.apply_claim(Claim(key, State.SUSPECT, 0, accuser), start)
    times, shares = [], iter((0.1, 0.5, 0.9))
    share = next(shares)
    while len(times) < 3:
        driver.clock.run_to(driver.now + PERIOD // 20)
        know = 1 + sum(watch.membership.peer_state(key) is not None for watch in detections[1:])
        while len(times) < 3 and know >= share * nodes:
            times.append((driver.now - start) / PERIOD)
            share = next(shares, 1.0)
    return times


def model(nodes: int, seed: int) -> list[float]:
    """Return the same times for a model in which each member meets one other per period."""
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


@pytest.mark.verify
@pytest.mark.parametrize(("nodes", "runs"), [(50, 40), (200, 20), (1000, 8)])
def test_membership_changes_spread_as_fast_as_the_swim_paper_predicts(
    nodes: int, runs: int
) -> None:
    """SWIM predicts x(t) = n / (1 + (n - 1) exp(-(2 - 1/n) t)) for meetings at random times.

    That is a mean. Chance in the early phase adds a delay of Euler's constant divided by the rate,
    which is the mean of -log(W) / rate for the exponential limit W of a branching process.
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
        f" from 10% to 90% {middle:.2f}, model {(expected[:, 2] - expected[:, 0]).mean():.2f}, "
        f"SWIM {spread:.2f}",
        end="",
    )
    assert half == pytest.approx(expected[:, 1].mean(), abs=3 * error)
    assert half == pytest.approx(late, rel=0.12)
    assert middle == pytest.approx(spread, rel=0.08)


# Load


@pytest.mark.parametrize("nodes", [50, 200, long(1000)])
def test_failure_detection_traffic_per_node_is_independent_of_cluster_size(nodes: int) -> None:
    """A member sends two messages per period, as in SWIM: the usual digest, and a 35 B ack."""

    def sent(detector: str) -> tuple[float, float]:
        driver = members(nodes, 1, detector=detector)
        driver.clock.run_to(5 * PERIOD)
        before = driver.traffic.messages_sent, sum(driver.traffic.bytes_sent)
        driver.clock.run_to(25 * PERIOD)
        return (driver.traffic.messages_sent - before[0]) / nodes / 20, (
            sum(driver.traffic.bytes_sent) - before[1]
        ) / nodes / 20

    with_swim, without_swim = sent("swim"), sent("none")
    print(
        (
            f"\n{nodes} nodes: {with_swim[0]:.2f} messages per member and period; "
            f"detection costs {with_swim[1] - without_swim[1]:.1f} B"
        ),
        end="",
    )
    assert with_swim[0] == pytest.approx(2, rel=0.03)
    assert with_swim[1] - without_swim[1] == pytest.approx(35, rel=0.1)


@pytest.mark.verify
def test_lifeguard_prevents_most_false_deaths_when_nodes_stall() -> None:
    """Run a small version of benchmarks/failures/detection.py, which patches uncompiled nodes."""
    program = "import detection as it; it.ANOMALIES = ((4, 8192, 256),); it.blocked(size=16)"
    plain = os.environ | {"PRIOMON_PURE": "1"}
    output = subprocess.run(
        [sys.executable, "-c", program],
        cwd=Path(__file__).parents[2] / "benchmarks/failures",
        env=plain,
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    without, with_rules = (
        int(healthy) + int(blocked)
        for healthy, blocked in re.findall(r"in all: +(\d+)\D+(\d+) at blocked", output)
    )
    assert with_rules < without / 5
