"""The key `metrics` of a settings file: changed built-in metrics, those that the agent finds if it
is told to, and custom ones.

metrics:
  cpu: {bound: 10}
  gpu: {}
  inlet:
    unit: °C
    bound: 1.5
    file: /sys/class/hwmon/hwmon3/temp1_input
    factor: 0.001

A custom one is a number that a command prints, that a file holds, or that is a field in the JSON
answer of an HTTP server. A *check* is a metric too: 0 as long as a URL answers or a command
succeeds, else 1. If a source fails, others see the last value grow old, and after some seconds that
the metric is missing.
"""

from __future__ import annotations

import asyncio
import dataclasses
import json
import logging
import math
import os
import shlex
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Literal, get_args
from urllib.parse import urlsplit

from priomon_core.config import FILTERS
from priomon_core.errors import SettingError
from priomon_core.metrics import (
    BUILT_IN,
    CHECK_UNIT,
    MAX_METRICS,
    STANDARD_METRICS,
    Metric,
    Priority,
    Scale,
)
from priomon_node.concurrency import MAX_OUTPUT_BYTES, Worker, check_output_size, run_command
from priomon_node.measure import Value
from priomon_node.redaction import redact
from priomon_node.settings.values import (
    RawValue,
    SettingsError,
    number_between,
    one_of,
    parse_bool,
    parse_number,
    parse_path,
    parse_text,
    plugin_name,
    read_keys,
    warn_unknown_name,
)

SourceKind = Literal["command", "file", "http", "check"]

CHECK_INTERVAL_SECONDS = 30.0  # seconds between two checks of the same thing

log = logging.getLogger(__name__)


@dataclasses.dataclass(slots=True, eq=False)
class MetricSource:
    """A metric and how to read it. `target` is the command's words, or one path or URL; `timeout`
    is in seconds.

    The number read is multiplied by `factor`; `field` is its dotted path within JSON.
    """

    metric: Metric
    kind: SourceKind
    target: tuple[str, ...]
    field: str = ""
    factor: float = 1.0
    timeout: float = 2.0
    _worker: Worker = dataclasses.field(default_factory=Worker)
    _next: float = -math.inf  # when a check is due again, by the clock of the event loop
    _failed: bool = False  # whether the last check did

    def __str__(self) -> str:
        return (
            f"{self.metric.name} ({self.metric.unit}, bound {self.metric.bound:g}, "
            f"{self.kind} {redact(' '.join(self.target))})"
        )

    async def read(self) -> Value:
        """The value now, in the metric's unit, or why it cannot be read in time.

        A check may wait for its turn first.
        """
        if self.kind == "check":
            return await self._check()
        try:
            async with asyncio.timeout(self.timeout):
                value = await self._measure() * self.factor
            if not math.isfinite(value):
                raise ValueError(f"expected a finite number, found {value}")
        except Exception as error:  # whatever it says, the other metrics are measured
            return self._reason(error)
        return value

    async def _check(self) -> float:
        """Whether what is checked fails."""
        loop = asyncio.get_running_loop()
        await asyncio.sleep(self._next - loop.time())
        self._next = loop.time() + CHECK_INTERVAL_SECONDS
        try:
            async with asyncio.timeout(self.timeout):
                if "://" in self.target[0]:
                    await self._worker.call(lambda: _answer(self.target[0], self.timeout, most=1))
                else:
                    await run_command(self.target)
        except Exception as error:
            if not self._failed:
                log.warning("check %s fails: %s", self.metric.name, self._reason(error))
            self._failed = True
            return 1.0
        if self._failed:
            log.info("check %s succeeds again", self.metric.name)
        self._failed = False
        return 0.0

    def _reason(self, error: Exception) -> str:
        """Describe a failed measurement, without the secrets in its URL."""
        source = redact(self.target[0])
        if isinstance(error, TimeoutError):
            return f"no answer within {self.timeout:g} s from {source}"
        cause = str(getattr(error, "strerror", None) or error) or type(error).__name__
        return f"{source}: {redact(cause, *self.target)}"

    async def _measure(self) -> float:
        if self.kind == "command":
            return _number(await run_command(self.target))
        if self.kind == "file":
            return _number(await self._worker.call(lambda: _content(self.target[0])))
        return _field(
            json.loads(await self._worker.call(lambda: _answer(self.target[0], self.timeout))),
            self.field,
        )


def _content(path: str) -> bytes:
    # Without O_NONBLOCK a named pipe would wait for its writer.
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        return check_output_size(os.read(descriptor, MAX_OUTPUT_BYTES + 1))
    finally:
        os.close(descriptor)


def _answer(url: str, timeout: float, most: int = MAX_OUTPUT_BYTES + 1) -> bytes:
    # With ssl and email some MiB, which only agents with such a metric pay.
    from urllib.error import HTTPError, URLError
    from urllib.request import urlopen

    try:
        with urlopen(url, timeout=timeout) as response:
            return check_output_size(response.read(most))
    except HTTPError as error:
        with error:
            raise ValueError(f"expected status 200, found {error.code} {error.reason}") from None
    except URLError as error:
        raise ValueError(str(error.reason)) from None


def _number(answer: bytes) -> float:
    """The first word of an answer."""
    words = answer.split(maxsplit=1)
    if not words:
        raise ValueError("expected a number, found nothing")
    try:
        return float(words[0])
    except ValueError:
        raise ValueError(
            f"expected a number, found {words[0][:40].decode(errors='replace')!r}"
        ) from None


def _field(document: Any, path: str) -> float:
    """The number at a dotted path, where a step into a list is an index."""
    here = document
    for step in path.split("."):
        try:
            here = here[int(step)] if isinstance(here, list) else here[step]
        except (LookupError, ValueError, TypeError):
            raise ValueError(f"{path}: there is no {step!r} in the answer") from None
    if isinstance(here, bool) or not isinstance(here, int | float):
        raise ValueError(f"{path}: expected a number, found {str(here)[:40]!r}")
    return float(here)


def _priority(written: RawValue) -> Priority:
    return Priority[one_of(*(priority.name.lower() for priority in Priority))(written).upper()]


def _command(written: RawValue) -> tuple[str, ...]:
    """A list of words, or text that is split as a shell would."""
    if isinstance(written.value, list):
        words = [parse_text(word) for word in written.value]
    else:
        try:
            words = shlex.split(parse_text(written))
        except ValueError as error:
            raise SettingError(f"cannot be split into words: {error}") from None
    if not words:
        raise SettingError("expected a program and its arguments")
    return tuple(words)


def _url(written: RawValue) -> tuple[str, ...]:
    url = parse_text(written)
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname)
    except ValueError:  # such as an unclosed bracket
        is_valid = False
    if not is_valid:
        raise SettingError(
            f"expected an address such as http://127.0.0.1:9000/status, found {redact(url)!r}"
        )
    return (url,)


METRIC_READERS: dict[str, Callable[[RawValue], Any]] = {
    "unit": parse_text,
    "bound": parse_number,
    "priority": _priority,
    "scale": one_of(*get_args(Scale)),
    "floor": parse_number,
    "signed": parse_bool,
    "silence": parse_number,
    "alarm": parse_number,
    "filter": plugin_name(FILTERS),
}
# key -> what is read; its reader gives the target
SOURCE_KINDS: dict[str, SourceKind] = {
    "command": "command",
    "shell": "command",
    "file": "file",
    "http": "http",
    "check": "check",
}
# The usual keys of a check.
CHECK_DEFAULTS = {"unit": CHECK_UNIT, "bound": 1.0, "alarm": 1.0, "timeout": 10.0}
READERS = METRIC_READERS | {
    "command": _command,
    "shell": lambda written: ("/bin/sh", "-c", parse_text(written)),
    "file": lambda written: (str(parse_path(written)),),
    "http": _url,
    "check": lambda written: (_url if "://" in parse_text(written).split()[0] else _command)(
        written
    ),
    "field": parse_text,
    "factor": parse_number,
    "timeout": number_between(0.01, 60, "s"),
}


def read_metrics(written: RawValue) -> tuple[Metric | MetricSource, ...]:
    """All metrics: the built-in ones in their order, then the others by name.

    Raises `SettingsError` with every mistake.
    """
    from priomon_node.measure.samples import find_known_metric
    from priomon_node.web.prometheus import family_names

    if not isinstance(written.value, dict):
        raise SettingsError(
            [f"{written.location}: metrics: expected names with their keys, in a settings file"]
        )
    problems: list[str] = []
    built_in = {metric.name: metric for metric in BUILT_IN}
    others: dict[str, Metric | MetricSource] = {}
    for name, entry in sorted(written.value.items()):
        try:
            if not isinstance(entry.value, dict) and entry.value:
                raise SettingError("expected keys such as 'bound: 5'")
            keys = (
                read_keys(entry.value, READERS, f"metrics.{name}")
                if isinstance(entry.value, dict)
                else {}
            )
            if name in built_in:
                built_in[name] = _changed(built_in[name], keys)
            elif (
                known := find_known_metric(name)
            ) is not None and keys.keys() <= METRIC_READERS.keys():
                others[name] = replace(known, **keys)
            elif not keys.keys() & {"unit", *SOURCE_KINDS}:
                # nobody's own metric, but a change of one that this release has not.
                warn_unknown_name(
                    name,
                    (metric.name for metric in (*BUILT_IN, *STANDARD_METRICS)),
                    f"{entry.location}: metrics.{name}",
                    "such metric",
                )
            else:
                made = _made(name, keys)
                taken = (
                    other if isinstance(other, Metric) else other.metric
                    for other in others.values()
                )
                family_names((*built_in.values(), *taken, made.metric))
                others[name] = made
        except SettingsError as error:
            problems += error.problems
        except SettingError as error:
            problems.append(
                f"{entry.location}: metrics.{name}: {str(error).removeprefix(f'metric {name!r}: ')}"
            )
    if len(built_in) + len(others) > MAX_METRICS:
        problems.append(
            f"{written.location}: metrics: expected at most {MAX_METRICS} in all, "
            f"found {len(built_in) + len(others)}"
        )
    if problems:
        raise SettingsError(problems)
    return (*built_in.values(), *others.values())


def _changed(metric: Metric, keys: dict[str, Any]) -> Metric:
    """A built-in metric with other keys. Raises `SettingError`."""
    if foreign := [key for key in keys if key not in METRIC_READERS]:
        raise SettingError(
            f"{', '.join(foreign)}: this metric is built in and measured by the agent itself; "
            "give yours another name"
        )
    return replace(metric, **keys)


def _made(name: str, keys: dict[str, Any]) -> MetricSource:
    """A custom metric. Raises `SettingError`."""
    sources = [key for key in keys if key in SOURCE_KINDS]
    if len(sources) != 1:
        raise SettingError(
            f"expected one of {', '.join(SOURCE_KINDS)}, found {' and '.join(sources) or 'none'}"
        )
    if sources == ["check"]:
        keys = CHECK_DEFAULTS | keys
    if missing := [key for key in ("unit", "bound") if key not in keys]:
        raise SettingError(f"expected {' and '.join(missing)}, found none")
    (source,) = sources
    if ("field" in keys) != (source == "http"):
        raise SettingError(
            "field names the value in what http returns, such as queue.length, so they go together"
        )
    metric = Metric(name, **{key: value for key, value in keys.items() if key in METRIC_READERS})
    measured = {
        key: value for key, value in keys.items() if key not in METRIC_READERS and key != source
    }
    return MetricSource(metric, SOURCE_KINDS[source], keys[source], **measured)
