"""Reads the collectors of a machine, survives their failures, and takes samples: the newest values
of all metrics that a node declares.

A collector that raises, hangs or returns an impossible value loses only its own metrics. `missing`
names them and gives the reason.

What a machine has is measured, because it costs little: load, swap, temperature and disk of a busy
machine add a tenth to its publications, 0.44 a second instead of 0.40 (docs/measure_history.py 100
25.1). The settings turn a metric off by `disable`, and on by naming it under `metrics`. Inodes are
no metric, because `storage` counts them already.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Container, Coroutine, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, lru_cache, partial
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from priomon_core.errors import SampleError, SettingError
from priomon_core.filter import MetricRule
from priomon_core.formatting import format_names
from priomon_core.identity import STORAGE_PREFIX, standard_metric
from priomon_core.metrics import BATTERY, BUILT_IN, GPU, STANDARD_METRICS, STORAGE, Metric
from priomon_node import measure
from priomon_node.concurrency import TimedWorker, Worker, now_ns
from priomon_node.measure import ROOT, SLOW_INTERVAL_NS, AccessDenied, Collector, Value
from priomon_node.measure.gpu import Nvidia
from priomon_node.measure.storage import FileSystem, Storage, extra_storage_metrics
from priomon_node.measure.system import Container as Limits
from priomon_node.measure.system import Memory, MemoryUsage

if TYPE_CHECKING:
    from priomon_node.logs import Log
    from priomon_node.measure.custom import MetricSource
    from priomon_node.settings.agent import AgentSettings

MAX_PERCENT = 100.0  # %
KEEPS_GPU_AWAKE = "reading it would keep the GPU of this laptop awake"


@cache
def collector_classes() -> Sequence[type[Collector]]:
    """All collectors: the classes in this folder."""
    modules = {
        import_module(f"{measure.__name__}.{file.stem}").__name__
        for file in Path(__file__).parent.glob("[!_]*.py")
    }
    return [kind for kind in Collector.__subclasses__() if kind.__module__ in modules]


def find_known_metric(name: str) -> Metric | None:
    """The metric of this name that agents measure where it exists; None if there is none."""
    return standard_metric(name) or next(
        (metric for kind in collector_classes() for metric in kind.measures if metric.name == name),
        None,
    )


class Machine:
    """What can be measured of a machine, and what was measured last.

    For the `scope` auto, cpu and memory are those of the container where it has limits.
    `interfaces` are those to measure, by default as in network.py.
    """

    def __init__(
        self, scope: str = "auto", interfaces: Sequence[str] = (), root: Path = ROOT
    ) -> None:
        limits = Limits(root)
        self._place = root, limits if limits and scope == "auto" else None, interfaces
        self._worker = TimedWorker()
        self._said: dict[type[Collector], Mapping[str, Value]] = {}
        self._collectors: dict[type[Collector], Collector] = {}
        self.scan()

    def scan(self) -> Sequence[Collector]:
        """The collectors for what there is now. Drivers may come later than the agent."""
        _, limits, _ = place = self._place
        there = [
            kind
            for kind in collector_classes()
            if kind.exists(place[0]) and (limits is None or kind.in_containers)
        ]
        self._collectors = {kind: self._collectors.get(kind) or kind(*place) for kind in there}
        return [*self._collectors.values()]

    @property
    def memory(self) -> MemoryUsage | None:
        """Its memory in bytes, None if that is not known."""
        memory = self._collectors[Memory]
        assert isinstance(memory, Memory)
        return memory.usage

    @property
    def storage(self) -> Storage:
        """What measures its file systems."""
        storage = self._collectors[Storage]
        assert isinstance(storage, Storage)
        return storage

    @property
    def disks(self) -> Sequence[FileSystem]:
        """Its file systems that can fill up."""
        return self.storage.filesystems

    def metrics(self, collector: Collector) -> Sequence[Metric]:
        """What the machine has of what a collector measures; nothing if that fails."""
        try:
            return (
                collector.metrics()
                if collector.is_quick
                else self._worker.call(type(collector).__name__, collector.metrics)
            )
        except Exception:  # `read` says why
            return ()

    def read(self, now: int, wanted: Iterable[str], quick: bool | None = None) -> None:
        """Read those collectors that measure a `wanted` metric; only `quick` ones, only others, or
        all.

        Others may take seconds.
        """
        for kind, collector in [*self._collectors.items()]:
            if quick in (None, kind.is_quick) and not kind.names().isdisjoint(wanted):
                try:
                    read = partial(collector.read, now)
                    found = {
                        **(read() if kind.is_quick else self._worker.call(kind.__name__, read))
                    }
                except Exception as error:
                    found = dict.fromkeys((metric.name for metric in kind.measures), _reason(error))
                for metric in kind.measures:
                    value = found.get(metric.name, math.nan)
                    if not isinstance(value, str) and (
                        (value < 0 and not metric.signed)
                        or (metric.unit == "%" and value > MAX_PERCENT)
                    ):
                        found[metric.name] = (
                            f"the kernel says {value:g} {metric.unit}, which is impossible"
                        )
                self._said[kind] = found

    @property
    def readings(self) -> dict[str, Value]:
        """What was measured last, by name, or why not.

        Some names are of no metric, such as that of a mount point.
        """
        return {
            name: value
            for kind in self._collectors
            for name, value in self._said.get(kind, {}).items()
        }

    @property
    def values(self) -> dict[str, float]:
        """What was measured last, by name."""
        return {
            name: value
            for name, value in self.readings.items()
            if not isinstance(value, str) and math.isfinite(value)
        }

    @property
    def missing(self) -> dict[str, str]:
        """Why something was not measured, by its name."""
        return {name: value for name, value in self.readings.items() if isinstance(value, str)}


def _reason(error: Exception) -> str:
    if not isinstance(error, OSError):  # the kernel tells something new
        return f"its source cannot be parsed ({type(error).__name__}: {error})"
    reason = error.strerror or str(error)
    return f"{error.filename}: {reason}" if error.filename else reason


@lru_cache(maxsize=1)
def this_machine(scope: str = "auto", interfaces: Sequence[str] = ()) -> Machine:
    """The machine on which this runs, see `Machine`."""
    return Machine(scope, interfaces)


class DetectedMetric(NamedTuple):
    """A metric that this machine has; `off` says why it is not measured unless the settings name
    it.
    """

    metric: Metric
    disabled_reason: str = ""


def detect_metrics(
    named: Container[str] = (), machine: Machine | None = None
) -> list[DetectedMetric]:
    """What a machine has, in the order in which it is declared; by default this one.

    What is `named` is wanted whatever it costs.
    """
    machine, found = machine or this_machine(), dict[str, DetectedMetric]()
    for collector in sorted(machine.scan(), key=lambda collector: isinstance(collector, Nvidia)):
        if collector.is_quick and {*collector.measures} <= {*BUILT_IN}:
            continue
        if (
            isinstance(collector, Nvidia)
            and BATTERY.name in found
            and not any(metric.name in named for metric in collector.measures)
        ):
            found[GPU.name] = DetectedMetric(GPU, KEEPS_GPU_AWAKE)
        else:
            found |= {metric.name: DetectedMetric(metric) for metric in machine.metrics(collector)}
    names = [metric.name for metric in STANDARD_METRICS]
    names += sorted(found.keys() - {*names} - {metric.name for metric in BUILT_IN})
    disks = sorted(
        {*extra_storage_metrics(machine.disks), *machine.storage.expected, *machine.storage.broken}
    )
    return [DetectedMetric(replace(STORAGE, name=name)) for name in disks] + [
        found[name] for name in names if name in found
    ]


def add_detected_metrics(
    settings: AgentSettings, found: Sequence[DetectedMetric] | None = None
) -> AgentSettings:
    """The settings with the metrics that this machine has, as far as there is room to describe
    them.

    Those that it lacks are left out, though the settings name them.
    """
    built_in = {metric.name for metric in BUILT_IN}
    named = {
        entry.name: entry
        for entry in settings.metrics
        if isinstance(entry, Metric) and entry.name not in built_in
    }
    own = [
        entry
        for entry in settings.metrics
        if not isinstance(entry, Metric) or entry.name in built_in
    ]
    taken = {
        *settings.disable,
        *(entry.name if isinstance(entry, Metric) else entry.metric.name for entry in own),
    }
    more = []
    for metric, off in (
        detect_metrics(named, this_machine(settings.scope, settings.interfaces or ()))
        if found is None
        else found
    ):
        if metric.name not in taken and (metric.name in named or not off):
            wanted = named.get(metric.name, metric)
            more.append(wanted if wanted.alarm is not None else replace(wanted, alarm=metric.alarm))
    while True:
        equipped = replace(settings, metrics=(*own, *more))
        try:
            equipped.about  # noqa: B018
            return equipped
        except SettingError:
            if not more:
                return equipped
            more.pop()


class Sampler:
    """Takes samples: the newest value of each metric.

    It is infinite for one that fails, and NaN for one that rests, or is disabled.
    """

    def __init__(self, settings: AgentSettings, log: Log) -> None:
        self._log = log
        self.machine = this_machine(settings.scope, settings.interfaces or ())
        self._there = {*self.machine.scan()}
        self._broken = self.machine.storage.broken
        self._worker = Worker()
        self._due = 0
        self._custom: dict[str, Value] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self.missing: Mapping[str, str] = {}
        """Why something was not measured lately, by what it is: a metric, or a file system."""
        self.configure(settings)
        self.machine.read(now_ns(), self._names)  # so that there are rates from the first sample on

    def configure(self, settings: AgentSettings) -> None:
        """Measure the metrics of these settings from now on."""
        self._settings = settings
        self._rules = [(metric.name, MetricRule(metric)) for metric in settings.declared]
        self._names = {metric.name for metric in settings.declared} - {*settings.disable}
        self.machine.storage.excluded = settings.disable
        self.machine.storage.expect(self._names)
        if any(name.startswith(STORAGE_PREFIX) for name in self._names):
            self._names.add(STORAGE.name)  # which one collector measures
        self._sources = {source.metric.name: source for source in settings.custom}
        self._custom = {
            name: value for name, value in self._custom.items() if name in self._sources
        }
        self._measured = set[str]()

    def expect_disks(self, disks: Mapping[str, str]) -> AgentSettings:
        """The settings with the metrics of `disks` that were mounted when the agent ran last, see
        `Storage.expected`.
        """
        storage = self.machine.storage
        storage.expected = {**disks, **storage.expected}
        settings = self._settings
        lacks = disks.keys() - {metric.name for metric in settings.declared} - {*settings.disable}
        self.configure(add_detected_metrics(settings) if lacks else settings)
        return self._settings

    async def rescan(self) -> AgentSettings | None:
        """The settings with the metrics of devices that came late and of disks that broke or were
        repaired; None if there are none.
        """
        there, broken = {*self.machine.scan()}, self.machine.storage.broken
        disks_changed = broken != self._broken
        if there <= self._there and not disks_changed:
            return None
        now = await Worker().call(partial(add_detected_metrics, self._settings))
        self._there, self._broken = there, broken
        return now if disks_changed or {*now.declared} - {*self._settings.declared} else None

    def __call__(self, now: int) -> list[float]:
        """Take a sample. Slow sources are read in the background, and the sample has their last
        values.
        """
        self.machine.read(now, self._names, quick=True)
        if now >= self._due:
            self._due = now + SLOW_INTERVAL_NS
            self._start(
                "",
                partial(
                    self._worker.call, partial(self.machine.read, now, self._names, quick=False)
                ),
            )
        for name, source in self._sources.items():
            self._start(name, partial(self._read, name, source))
        found = self.machine.readings | self._custom  # a custom metric overrides a found one
        missing = {
            name: why
            for name, why in found.items()
            if isinstance(why, str) and name not in self._settings.disable
        }
        sample, measured = list[float](), set[str]()
        for name, rule in self._rules:
            value = found.get(name, math.nan) if name in self._names else math.nan
            if isinstance(value, str):
                value = math.inf
            else:
                try:
                    value = value if math.isfinite(rule.locate(value)) else math.nan
                except SampleError as error:
                    missing[name], value = str(error).removeprefix(f"metric {name!r}: "), math.inf
            sample.append(value)
            if math.isfinite(value):
                measured.add(name)
        if missing != self.missing or measured != self._measured:
            self._tell(missing, measured)
        return sample

    def _start(self, name: str, work: Callable[[], Coroutine[Any, Any, object]]) -> None:
        """Begin some work, unless it is still under way."""
        if name not in self._tasks:
            self._tasks[name] = asyncio.get_running_loop().create_task(self._finish(name, work))

    async def _finish(self, name: str, work: Callable[[], Coroutine[Any, Any, object]]) -> None:
        try:
            await work()
        except OSError as error:  # there is no room for a thread
            self._log.warning("cannot be measured", what="slow metrics", reason=error.strerror)
        finally:
            del self._tasks[name]

    async def _read(self, name: str, source: MetricSource) -> None:
        self._custom[name] = await source.read()

    def _tell(self, missing: Mapping[str, str], measured: set[str]) -> None:
        for name in missing.keys() - self.missing.keys():
            self._log.warning("cannot be measured", what=name, reason=missing[name])
        for name in self.missing.keys() & measured:
            self._log.info("measured again", what=name)
        for name in self._measured - measured - missing.keys():
            self._log.info("metric vanished", metric=name, likely="its device is gone, or sleeps")
        self.missing, self._measured = missing, measured

    def warnings(self) -> Iterator[str]:
        """A sentence for each reason why something is not measured, except a lack of permission."""
        reasons: dict[str, list[str]] = {}
        for name, reason in self.missing.items():
            if not isinstance(reason, AccessDenied):
                reasons.setdefault(reason, []).append(name)
        for reason, names in reasons.items():
            yield f"This agent cannot measure {format_names(names)}: {reason}."
