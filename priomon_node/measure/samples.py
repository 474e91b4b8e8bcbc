"""Discovers the collectors of a machine, isolates their failures, and takes samples.

A sample is the newest value of every metric that the node declares. A collector that raises, hangs
or returns an impossible value loses only its own metrics; `missing` names them with the reason.

Detected metrics are on by default because they are cheap: on a busy machine, load, swap,
temperature and disk raise the rate of published updates from 0.40 to 0.44 per second. The setting
`disable` turns a metric off, and listing it under `metrics` turns it on. There is no metric for
inodes, because `storage` already includes them.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, lru_cache, partial
from importlib import import_module
from pathlib import Path
from typing import NamedTuple

from priomon_core.alarm_checks import MEAN_METRICS, Reading
from priomon_core.config import SECOND
from priomon_core.errors import SampleError, SettingError
from priomon_core.filter import MetricRule
from priomon_core.helpers.formatting import format_names
from priomon_core.metrics import BATTERY, BUILT_IN, GPU, STANDARD_METRICS, STORAGE, Metric
from priomon_core.state.description import STORAGE_PREFIX, standard_metric
from priomon_node.measure import (
    ROOT,
    SLOW_INTERVAL_NS,
    Collector,
    Value,
    count_cores,
    find_virtualised_files,
    is_linux,
    system,
)
from priomon_node.measure.background import READ_AHEAD_NS, BackgroundReader
from priomon_node.measure.checks import CHECK_INTERVAL_SECONDS, LocalCheckRunner
from priomon_node.measure.custom import MetricSource
from priomon_node.measure.gpu import Nvidia
from priomon_node.measure.storage import ROOT_METRIC, FileSystem, Storage, extra_storage_metrics
from priomon_node.runtime.concurrency import TimedWorker, Worker, now_ns
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import AgentSettings

MAX_PERCENT = 100.0
KEEPS_GPU_AWAKE = "reading it would keep the GPU of this laptop awake"

_SLOW_COLLECTORS = ""  # the name of the slow collectors' reader; no custom metric has this name


@cache
def collector_classes() -> Sequence[type[Collector]]:
    """Import every module in this package, and return the collectors that they define."""
    files = Path(__file__).parent.glob("[!_]*.py")
    modules = {import_module(f"{__package__}.{file.stem}").__name__ for file in files}
    return [cls for cls in Collector.__subclasses__() if cls.__module__ in modules]


def find_known_metric(name: str) -> Metric | None:
    """Return the metric with this name if any collector can provide it, or else None."""
    if standard := standard_metric(name):
        return standard
    measured = (metric for cls in collector_classes() for metric in cls.measures)
    return next((metric for metric in measured if metric.name == name), None)


class Machine:
    """The collectors that apply to a machine, and their latest readings.

    If `scope` is "auto" and the agent's container has limits, CPU and memory are measured for the
    container. `interfaces` overrides the automatic choice of network interfaces.
    """

    def __init__(
        self, scope: str = "auto", interfaces: Sequence[str] = (), root: Path = ROOT
    ) -> None:
        self.root = root
        """The root of the file system, which tests replace."""
        self._limits = system.Container(root) if scope == "auto" and is_linux() else None
        self._virtualised = find_virtualised_files(root)
        self._interfaces = interfaces
        self._worker = TimedWorker()
        self._readings: dict[type[Collector], Mapping[str, Value]] = {}
        self._collectors: dict[type[Collector], Collector] = {}
        self._second_collectors: dict[type[Collector], Collector] = {}
        self.scan()

    def scan(self) -> Sequence[Collector]:
        """Detect and return the collectors that apply now. Drivers and limits can change."""
        if self._limits is not None:
            self._limits.refresh()
        collectors = {}
        for cls in collector_classes():
            if self._applies(cls) and cls.exists(self.root):
                existing = self._collectors.get(cls)
                collectors[cls] = existing or cls(self.root, self._limits, self._interfaces)
        self._collectors = collectors
        return list(collectors.values())

    def _applies(self, cls: type[Collector]) -> bool:
        """Return whether a collector should run on this system.

        Collectors that would measure the host from inside a container are skipped.
        """
        if cls.linux_only and not is_linux():
            return False
        if cls.in_containers:
            return True
        if self._limits:
            return False
        return not self._virtualised or cls.lxcfs_file in self._virtualised

    @property
    def limited(self) -> tuple[bool, bool]:
        """Whether CPU and memory are measured against the limits of a container."""
        if self._limits is None:
            return False, False
        return self._limits.limits_cpu, self._limits.limits_memory

    @property
    def cores(self) -> float:
        """The number of logical processors, or the container's limit, which may be a fraction."""
        if self._limits is not None and self._limits.limits_cpu:
            with suppress(OSError):
                return round(self._limits.cpu().limit, 2)
        return count_cores(self.root)

    @property
    def memory(self) -> system.MemoryUsage | None:
        """The used and total memory in bytes, or None if they are unknown."""
        memory = self._collectors[system.Memory]
        assert isinstance(memory, system.Memory)
        return memory.usage

    @property
    def storage(self) -> Storage:
        """The collector for file systems."""
        storage = self._collectors[Storage]
        assert isinstance(storage, Storage)
        return storage

    @property
    def disks(self) -> Sequence[FileSystem]:
        """The local, writable file systems."""
        return self.storage.filesystems

    def metrics(self, collector: Collector) -> Sequence[Metric]:
        """Return the metrics that a collector provides on this machine, or () if it fails."""
        try:
            if collector.is_quick:
                return collector.metrics()
            return self._worker.call(type(collector).__name__, collector.metrics)
        except Exception:  # `read` reports the reason
            return ()

    def read(self, now: int, wanted: Collection[str], quick: bool | None = None) -> None:
        """Update the readings of the collectors that provide a `wanted` metric.

        `quick` selects only the quick collectors (True), only the slow ones (False), or all (None).
        Slow collectors may block for seconds.
        """
        if not quick and STORAGE.name not in wanted:
            self.storage.filesystems = ()  # storage is disabled, so drop the outdated readings
        for cls, collector in list(self._collectors.items()):
            if quick in (None, cls.is_quick) and not cls.names().isdisjoint(wanted):
                self._readings[cls] = self._read_collector(collector, now)

    def check(self, now: int, wanted: set[str]) -> dict[str, Reading]:
        """Return the `wanted` metrics that are quick to read, with NaN for those that fail."""
        values: dict[str, Reading] = {}
        for cls in self._collectors:
            if cls.is_quick and (names := cls.names() & wanted):
                collector = self._find_check_collector(cls)
                readings = self._read_collector(collector, now)
                for name in names:
                    reading = readings.get(name, math.nan)
                    value = math.nan if isinstance(reading, str) else reading
                    is_mean = name in MEAN_METRICS
                    values[name] = collector.average(name, value, now) if is_mean else value
        return values

    def _find_check_collector(self, cls: type[Collector]) -> Collector:
        """Return the collector for checks. A mean has a second one, to keep a sample's window."""
        if cls.names().isdisjoint(MEAN_METRICS):
            return self._collectors[cls]
        if cls not in self._second_collectors:
            self._second_collectors[cls] = cls(self.root, self._limits, self._interfaces)
        return self._second_collectors[cls]

    def _read_collector(self, collector: Collector, now: int) -> dict[str, Value]:
        readings: dict[str, Value]
        try:
            if collector.is_quick:
                readings = dict(collector.read(now))
            else:
                name = type(collector).__name__
                readings = dict(self._worker.call(name, partial(collector.read, now)))
        except Exception as error:
            return {metric.name: _describe_error(error) for metric in collector.measures}
        for metric in collector.measures:
            value = readings.get(metric.name, math.nan)
            if isinstance(value, str):
                continue
            if (value < 0 and not metric.signed) or (metric.unit == "%" and value > MAX_PERCENT):
                quantity = f"{value:g}%" if metric.unit == "%" else f"{value:g} {metric.unit}"
                readings[metric.name] = f"the kernel reports {quantity}, which is impossible"
        return readings

    @property
    def readings(self) -> dict[str, Value]:
        """The latest values and error messages, by metric name or by device or mount point."""
        merged: dict[str, Value] = {}
        for cls in self._collectors:
            merged.update(self._readings.get(cls, ()))
        return merged

    @property
    def values(self) -> dict[str, float]:
        """The latest readings that are valid numbers."""
        return {
            name: value
            for name, value in self.readings.items()
            if not isinstance(value, str) and math.isfinite(value)
        }

    @property
    def missing(self) -> dict[str, str]:
        """The latest readings that are error messages."""
        return {name: value for name, value in self.readings.items() if isinstance(value, str)}


def _describe_error(error: Exception) -> str:
    if not isinstance(error, OSError):  # probably a new format in a kernel file
        return f"its source cannot be parsed ({type(error).__name__}: {error})"
    reason = error.strerror or str(error)
    return f"{error.filename}: {reason}" if error.filename else reason


@lru_cache(maxsize=1)
def this_machine(scope: str = "auto", interfaces: Sequence[str] = ()) -> Machine:
    """Return the shared `Machine` for the host on which this process runs."""
    return Machine(scope, interfaces)


class DetectedMetric(NamedTuple):
    """A metric that a machine has. If it has a `disabled_reason`, it is off by default."""

    metric: Metric
    disabled_reason: str = ""


def detect_metrics(
    requested: Container[str] = (), machine: Machine | None = None
) -> list[DetectedMetric]:
    """Return the optional metrics of a machine (by default this one), in declaration order.

    Metrics whose names are `requested` are enabled even if they are costly to read.
    """
    machine = machine or this_machine()
    detected: dict[str, DetectedMetric] = {}
    # NVIDIA comes last, because its default depends on whether the machine has a battery.
    for collector in sorted(machine.scan(), key=lambda collector: isinstance(collector, Nvidia)):
        if collector.is_quick and set(collector.measures) <= set(BUILT_IN):
            continue
        is_requested = any(metric.name in requested for metric in collector.measures)
        if isinstance(collector, Nvidia) and BATTERY.name in detected and not is_requested:
            detected[GPU.name] = DetectedMetric(GPU, KEEPS_GPU_AWAKE)
            continue
        for metric in machine.metrics(collector):
            detected[metric.name] = DetectedMetric(metric)
    storage = machine.storage
    disk_names = sorted({*extra_storage_metrics(machine.disks), *storage.expected, *storage.broken})
    order = [metric.name for metric in STANDARD_METRICS]
    order += sorted(detected.keys() - set(order) - {metric.name for metric in BUILT_IN})
    disks = [DetectedMetric(replace(STORAGE, name=name)) for name in disk_names]
    metrics = disks + [detected[name] for name in order if name in detected]
    # `storage` may follow another disk. The root comes last, so that it displaces no other metric.
    has_root = any(disk.path == "/" for disk in machine.disks)
    if disks and has_root and ROOT_METRIC not in disk_names:
        metrics.append(DetectedMetric(replace(STORAGE, name=ROOT_METRIC)))
    return metrics


def add_detected_metrics(
    settings: AgentSettings, detected: Sequence[DetectedMetric] | None = None
) -> AgentSettings:
    """Return the settings with this machine's detected metrics added.

    Only as many metrics are added as fit into the node's size-limited description. An optional
    metric that the settings list but the machine lacks is removed.
    """
    built_in_names = {metric.name for metric in BUILT_IN}
    requested: dict[str, Metric] = {}
    mandatory = []  # built-in and custom metrics
    unavailable_names = set(settings.disable)
    for entry, metric in zip(settings.metrics, settings.declared, strict=True):
        if isinstance(entry, Metric) and entry.name not in built_in_names:
            requested[entry.name] = entry
        else:
            mandatory.append(entry)
            unavailable_names.add(metric.name)
    if detected is None:
        machine = this_machine(settings.scope, settings.interfaces or ())
        detected = detect_metrics(requested, machine)
    disks = {each.name for each, _ in detected if each.name.startswith(STORAGE_PREFIX)}
    other_disks = disks - {ROOT_METRIC}
    if other_disks and other_disks <= unavailable_names and ROOT_METRIC not in requested:
        unavailable_names.add(ROOT_METRIC)  # it was detected only because of those disks
    optional = []
    for metric, disabled_reason in detected:
        if metric.name in unavailable_names or (disabled_reason and metric.name not in requested):
            continue
        chosen = requested.get(metric.name, metric)
        if chosen.alarm is None:
            chosen = replace(chosen, alarm=metric.alarm)
        optional.append(chosen)
    for count in range(len(optional), 0, -1):
        result = replace(settings, metrics=(*mandatory, *optional[:count]))
        with suppress(SettingError):  # the description is too long
            result.about  # noqa: B018
            return result
    return replace(settings, metrics=tuple(mandatory))


class Sampler:
    """A callable that returns the newest value of each declared metric.

    A value is infinite if its source fails, and NaN if the source is suspended or disabled.
    """

    def __init__(self, settings: AgentSettings, log: Log) -> None:
        self._log = log
        self.machine = this_machine(settings.scope, settings.interfaces or ())
        self._known_collectors = set(self.machine.scan())
        self._broken_disks = self.machine.storage.broken
        self._limited = self.machine.limited
        self._worker = Worker()
        self._sources: dict[str, MetricSource] = {}
        self._custom_readings: dict[str, Value] = {}
        self._readers = {_SLOW_COLLECTORS: BackgroundReader(self._read_slow)}
        self.missing: Mapping[str, str] = {}
        """The reason why each metric or file system was missing from the last sample."""
        self.configure(settings)
        # Rates need two readings, so take one before the first sample.
        self.machine.read(now_ns(), self._collected)

    def configure(self, settings: AgentSettings) -> None:
        """Measure the metrics in these settings from now on."""
        self.settings = settings
        """The settings that were last passed to `configure`."""
        self._rules = [(metric.name, MetricRule(metric)) for metric in settings.declared]
        self.enabled = {metric.name for metric in settings.declared} - set(settings.disable)
        """The names of the declared metrics that are not disabled."""
        self.machine.storage.excluded = settings.disable
        self.machine.storage.expect(self.enabled)
        self._collected = set(self.enabled)  # may include a metric that is read but not published
        if any(name.startswith(STORAGE_PREFIX) for name in self.enabled):
            self._collected.add(STORAGE.name)  # its collector also provides the per-disk metrics
        sources: dict[str, MetricSource] = {}
        for custom in settings.custom:
            source = self._sources.get(custom.metric.name)
            if source is None or source.definition != custom:
                position = sum(earlier.check is not None for earlier in sources.values())
                source = MetricSource(custom, position)
            sources[custom.metric.name] = source
        self._sources = sources
        self._readers = {
            name: self._readers.get(name) or BackgroundReader(partial(self._read_custom, name))
            for name in (_SLOW_COLLECTORS, *sources)
        }
        is_frequent = settings.sample_interval < SLOW_INTERVAL_NS
        self._readers[_SLOW_COLLECTORS].min_interval = SLOW_INTERVAL_NS if is_frequent else 0
        self._custom_readings = {
            name: value for name, value in self._custom_readings.items() if name in sources
        }
        self._measured: set[str] = set()

    @property
    def checks(self) -> dict[str, LocalCheckRunner]:
        """The local checks, by name."""
        return {name: source.check for name, source in self._sources.items() if source.check}

    def expect_disks(self, disks: Mapping[str, str]) -> AgentSettings:
        """Register the mount points from the agent's previous run, to detect a missing disk.

        `disks` maps metric names to mount points. Return the settings with these metrics added.
        """
        storage = self.machine.storage
        storage.expected = {**disks, **storage.expected}
        settings = self.settings
        declared = {metric.name for metric in settings.declared}
        if disks.keys() - declared - set(settings.disable):
            settings = add_detected_metrics(settings)
        self.configure(settings)
        return settings

    async def rescan(self) -> AgentSettings | None:
        """Return updated settings if the machine has changed, or else None.

        A change is a new device, a disk that breaks or recovers, or a container limit that is set
        or lifted.
        """
        collectors = set(self.machine.scan())
        broken_disks = self.machine.storage.broken
        limited = self.machine.limited
        may_lose_metrics = broken_disks != self._broken_disks or limited != self._limited
        if collectors <= self._known_collectors and not may_lose_metrics:
            return None
        updated = await Worker().call(partial(add_detected_metrics, self.settings))
        self._known_collectors = collectors
        self._broken_disks = broken_disks
        self._limited = limited
        has_new_metrics = set(updated.declared) - set(self.settings.declared)
        return updated if may_lose_metrics or has_new_metrics else None

    def __call__(self, now: int) -> list[float]:
        """Take a sample, using the last value of sources that are read in the background."""
        self.machine.read(now, self._collected, quick=True)
        for reader in self._readers.values():
            reader.note_sample(now)
        # A custom metric overrides a detected one with the same name.
        readings = self.machine.readings | self._custom_readings
        missing = {
            name: reason
            for name, reason in readings.items()
            if isinstance(reason, str) and name not in self.settings.disable
        }
        sample = []
        measured = set()
        for name, rule in self._rules:
            value = readings.get(name, math.nan) if name in self.enabled else math.nan
            if isinstance(value, str):
                sample.append(math.inf)
                continue
            try:
                if not math.isfinite(rule.locate(value)):
                    value = math.nan
            except SampleError as error:
                missing[name] = str(error).removeprefix(f"metric {name!r}: ")
                value = math.inf
            sample.append(value)
            if math.isfinite(value):
                measured.add(name)
        if missing != self.missing or measured != self._measured:
            self._log_changes(missing, measured)
            self.missing = missing
            self._measured = measured
        return sample

    def check(self, names: Mapping[int, str], now: int) -> dict[int, Reading]:
        """Read metrics between samples, keyed like `names`. Slow and custom ones are left out."""
        wanted = self.enabled.intersection(names.values()).difference(self._sources)
        values = self.machine.check(now, wanted)
        return {index: values[name] for index, name in names.items() if name in values}

    def read_ahead(self, now: int, until_sample: int) -> None:
        """Start readings for the sample that is due in `until_sample` ns. Call it every second."""
        if self.settings.sample_interval > READ_AHEAD_NS:  # else the previous sample starts them
            for reader in self._readers.values():
                reader.poll(now, until_sample)

    async def _read_slow(self, now: int) -> None:
        try:
            await self._worker.call(partial(self.machine.read, now, self._collected, quick=False))
        except OSError as error:  # no thread could be started
            self._log.warning("cannot be measured", what="slow metrics", reason=error.strerror)

    async def _read_custom(self, name: str, now: int) -> None:
        if source := self._sources.get(name):  # a reload may have removed it
            if source.check and self.settings.sample_interval >= CHECK_INTERVAL_SECONDS * SECOND:
                source.check.expedite()
            self._custom_readings[name] = await source.read()

    def _log_changes(self, missing: Mapping[str, str], measured: set[str]) -> None:
        for name in missing.keys() - self.missing.keys():
            self._log.warning("cannot be measured", what=name, reason=missing[name])
        for name in self.missing.keys() & measured:
            self._log.info("measured again", what=name)
        for name in self._measured - measured - missing.keys():
            self._log.info("metric vanished", metric=name, likely="its device is gone or suspended")

    def warnings(self) -> Iterator[str]:
        """Yield a warning for each distinct measurement error."""
        names_by_reason: dict[str, list[str]] = {}
        for name, reason in self.missing.items():
            names_by_reason.setdefault(reason, []).append(name)
        for reason, names in names_by_reason.items():
            yield f"This agent cannot measure {format_names(names)}: {reason}."
