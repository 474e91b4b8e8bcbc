"""Takes one tool through the phases of the comparison."""

import math
import random
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

import numpy as np

from benchmarks.peers.monitors import Monitor
from benchmarks.peers.testbed import Machine, Testbed
from priomon_results.stats.quantiles import median, quantiles

TIMEOUT_SECONDS = 100
POLL_SECONDS = 0.05
LOSS_PERCENT = 20
LOW_PERCENT, HIGH_PERCENT = 10, 90
START_PERIODS = 6  # in which a new cluster still sends more than usual
SETTLE_SECONDS = 5

Rows = Iterator[tuple[str, str]]  # a measure's name, and its value with a unit


def time_until(conditions: list[Callable[[], bool]]) -> list[float]:
    """Return the seconds until each condition first holds, or infinity after the timeout."""
    started = time.monotonic()
    delays = [math.inf] * len(conditions)
    while math.inf in delays and time.monotonic() - started < TIMEOUT_SECONDS:
        for index, condition in enumerate(conditions):
            if delays[index] == math.inf and condition():
                delays[index] = time.monotonic() - started
        time.sleep(POLL_SECONDS * math.sqrt(delays.count(math.inf)))  # spares the processor
    return delays


def format_seconds(seconds: float) -> str:
    return f"{seconds:.1f} s" if math.isfinite(seconds) else f"over {TIMEOUT_SECONDS} s"


class Experiment:
    """One tool on one testbed. `seconds` is the length of the phase that measures its cost."""

    def __init__(self, monitor: Monitor, testbed: Testbed, seconds: float) -> None:
        self._monitor = monitor
        self._testbed = testbed
        self._seconds = seconds
        self._machines = testbed.machines
        self._names = {machine.name for machine in self._machines}
        self._observers = self._machines[:1] if monitor.has_server else self._machines
        self._random = random.Random(1)

    def run(self) -> Rows:
        yield "Version", self._monitor.version()
        yield "Shows all machines on", "a server" if self._monitor.has_server else "each machine"
        self._monitor.start(self._testbed)
        self._await_complete_views()
        time.sleep(START_PERIODS * self._monitor.period_seconds)
        time_until([lambda: not self._list_throttled()])  # starting all agents overloads the host
        for machine in self._machines:  # all tools get the same part of the recording
            machine.workload.started = time.monotonic()
        time.sleep(self._seconds / 3)
        self._check_not_throttled()
        for phase in (
            self._measure_cost(),
            self._measure_accuracy(),
            self._measure_jumps("cpu", "a jump in CPU"),
            self._measure_jumps("memory", "a memory alarm"),
        ):
            yield from phase
            self._check_not_throttled()
        yield from self._measure_loss()
        self._await_complete_views()
        time.sleep(SETTLE_SECONDS)
        yield from self._measure_detection()

    def _await_complete_views(self) -> None:
        def is_complete(observer: Machine) -> bool:
            for machine in self._machines:
                machine.check_programs()
            with suppress(OSError):
                return self._monitor.list_alive(observer) == self._names and all(
                    self._monitor.read(observer, name) for name in self._names
                )
            return False

        if math.inf in time_until([partial(is_complete, each) for each in self._observers]):
            raise RuntimeError(f"{self._monitor.name} does not display all machines")

    def _list_throttled(self) -> list[str]:
        return [machine.name for machine in self._machines if self._monitor.is_throttled(machine)]

    def _check_not_throttled(self) -> None:
        """Raise `RuntimeError` if an agent is throttled, which changes its traffic and CPU time."""
        if names := ", ".join(self._list_throttled()):
            raise RuntimeError(f"{self._monitor.name} is throttled on {names}; use an idle host")

    def _measure_cost(self) -> Rows:
        """Read the counters around a period without queries, whose cost would be counted too."""
        started = time.monotonic()
        before = [machine.read_counters() for machine in self._machines]
        time.sleep(self._seconds)
        elapsed = time.monotonic() - started
        after = [machine.read_counters() for machine in self._machines]
        sent, received, cpu = np.subtract(after, before).T / elapsed
        memory = [machine.resident_bytes() / 1e6 for machine in self._machines]
        for name, values, template in (
            ("Sent", sent, "{:,.0f} B/s"),
            ("Received", received, "{:,.0f} B/s"),
            ("Sent and received", sent + received, "{:,.0f} B/s"),
            ("Share of a core", cpu, "{:.2%}"),
            ("Memory", memory, "{:.0f} MB"),
        ):
            yield f"{name}, median machine", template.format(median(values))
            yield f"{name}, busiest machine", template.format(max(values))

    def _measure_accuracy(self) -> Rows:
        ages, errors = [], []
        for _ in self._random_moments():
            subject = self._random.choice(self._machines[1:])
            reading = self._monitor.read(self._pick_observer(subject), subject.name)
            ages.append(reading.age if reading else math.inf)
            errors.append(abs(reading.cpu - subject.workload.true_cpu()) if reading else math.inf)
        for name, values, unit in (("Age", ages, "s"), ("Error", errors, "points")):
            for label, value in zip(("median", "p90"), quantiles(values, [0.5, 0.9]), strict=True):
                yield f"{name} of a CPU value, {label}", f"{value:.1f} {unit}"

    def _measure_jumps(self, metric: str, label: str) -> Rows:
        """Time a jump of a metric on each machine, without relying on the tool's own timestamps."""

        def shows(observer: Machine, subject: Machine, level: float) -> bool:
            reading = self._monitor.read(observer, subject.name)
            margin = (HIGH_PERCENT - LOW_PERCENT) / 2
            return reading is not None and abs(getattr(reading, metric) - level) < margin

        subjects, delays = self._machines[1:], []
        for subject in subjects:
            subject.workload.forced = {metric: LOW_PERCENT}
        time.sleep(SETTLE_SECONDS + self._monitor.period_seconds)
        for subject in subjects:
            observer = self._pick_observer(subject)
            if math.inf in time_until([partial(shows, observer, subject, LOW_PERCENT)]):
                raise RuntimeError(f"{self._monitor.name} does not follow the workload")
            time.sleep(self._random.uniform(0, self._monitor.period_seconds))  # any phase
            subject.workload.forced = {metric: HIGH_PERCENT}
            delays += time_until([partial(shows, observer, subject, HIGH_PERCENT)])
            subject.workload.forced = {}
        yield f"Time to show {label}, median", format_seconds(median(delays))
        yield f"Time to show {label}, maximum", format_seconds(max(delays))

    def _measure_loss(self) -> Rows:
        for machine in self._machines:
            machine.set_loss(LOSS_PERCENT)
        down: set[str] = set()
        for _ in self._random_moments():
            down |= self._names - self._monitor.list_alive(self._random.choice(self._observers))
        for machine in self._machines:
            machine.set_loss(0)
        yield f"Machines wrongly shown as down at {LOSS_PERCENT}% loss", str(len(down))

    def _measure_detection(self) -> Rows:
        def is_down(observer: Machine, victim: Machine) -> bool:
            return victim.name not in self._monitor.list_alive(observer)

        observers = self._observers
        for name, fail, victim in (
            ("a killed agent", Machine.kill, self._machines[-1]),
            ("a disconnected machine", Machine.disconnect, self._machines[-2]),
        ):
            observers = [observer for observer in observers if observer is not victim]
            if any(is_down(observer, victim) for observer in observers):
                raise RuntimeError(f"{self._monitor.name} shows a healthy machine as down")
            fail(victim)
            delays = time_until([partial(is_down, observer, victim) for observer in observers])
            yield f"Time to detect {name}", format_seconds(max(delays))

    def _pick_observer(self, subject: Machine) -> Machine:
        return self._random.choice([each for each in self._observers if each is not subject])

    def _random_moments(self) -> Iterator[None]:
        """Yield about 50 times per second, out of step with any tool's sampling."""
        end = time.monotonic() + self._seconds / 2
        while time.monotonic() < end:
            time.sleep(self._random.expovariate(50))
            yield
