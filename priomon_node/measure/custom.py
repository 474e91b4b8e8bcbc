"""Reads custom metrics from commands, files and HTTP servers, and runs health checks.

settings/metrics.py defines how they are declared. If a source fails, peers first see its last value
age, and after a few seconds see the metric as missing.
"""

from __future__ import annotations

import asyncio
import json
import logging
import math
import os
from typing import Any

from priomon_node.concurrency import MAX_OUTPUT_BYTES, Worker, check_output_size, run_command
from priomon_node.measure import Value
from priomon_node.redaction import redact
from priomon_node.settings.metrics import CustomMetric

CHECK_INTERVAL_SECONDS = 30.0

log = logging.getLogger(__name__)


class MetricSource:
    """Reads one custom metric or health check."""

    def __init__(self, definition: CustomMetric) -> None:
        self.definition = definition
        self._worker = Worker()
        self._next_check = -math.inf  # in event loop time
        self._is_failing = False

    async def read(self) -> Value:
        """Return the current value or an error message. A health check waits until it is due."""
        if self.definition.kind == "check":
            return await self._run_check()
        try:
            async with asyncio.timeout(self.definition.timeout):
                value = await self._measure() * self.definition.factor
            if not math.isfinite(value):
                raise ValueError(f"expected a finite number, found {value}")
        except Exception as error:  # no failure may affect the other metrics
            return self._describe_error(error)
        return value

    async def _measure(self) -> float:
        definition = self.definition
        if definition.kind == "command":
            return _parse_first_word(await run_command(definition.target))
        (location,) = definition.target
        if definition.kind == "file":
            return _parse_first_word(await self._worker.call(lambda: _read_file(location)))
        body = await self._worker.call(lambda: _fetch(location, definition.timeout))
        return _extract_field(json.loads(body), definition.field)

    async def _run_check(self) -> float:
        """Return 0 if the check succeeds, and 1 if it fails."""
        name = self.definition.metric.name
        target = self.definition.target
        timeout = self.definition.timeout
        loop = asyncio.get_running_loop()
        await asyncio.sleep(self._next_check - loop.time())
        self._next_check = loop.time() + CHECK_INTERVAL_SECONDS
        try:
            async with asyncio.timeout(timeout):
                if "://" in target[0]:
                    await self._worker.call(lambda: _fetch(target[0], timeout, max_bytes=1))
                else:
                    await run_command(target)
        except Exception as error:
            if not self._is_failing:
                log.warning("check %s fails: %s", name, self._describe_error(error))
            self._is_failing = True
            return 1.0
        if self._is_failing:
            log.info("check %s succeeds again", name)
        self._is_failing = False
        return 0.0

    def _describe_error(self, error: Exception) -> str:
        """Describe a failed reading, without the secrets in its URL."""
        source = redact(self.definition.target[0])
        if isinstance(error, TimeoutError):
            return f"no answer within {self.definition.timeout:g} s from {source}"
        cause = str(getattr(error, "strerror", None) or error) or type(error).__name__
        return f"{source}: {redact(cause, *self.definition.target)}"


def _read_file(path: str) -> bytes:
    # Without O_NONBLOCK, opening a named pipe would wait for a writer.
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        return check_output_size(os.read(descriptor, MAX_OUTPUT_BYTES + 1))
    finally:
        os.close(descriptor)


def _fetch(url: str, timeout: float, max_bytes: int = MAX_OUTPUT_BYTES + 1) -> bytes:
    # Imported late: urllib loads ssl and email, which cost several megabytes.
    from urllib.error import HTTPError, URLError
    from urllib.request import urlopen

    try:
        with urlopen(url, timeout=timeout) as response:
            return check_output_size(response.read(max_bytes))
    except HTTPError as error:
        with error:
            raise ValueError(f"expected status 200, found {error.code} {error.reason}") from None
    except URLError as error:
        raise ValueError(str(error.reason)) from None


def _parse_first_word(output: bytes) -> float:
    """Return the first word of the output as a number. Raises `ValueError`."""
    words = output.split(maxsplit=1)
    if not words:
        raise ValueError("expected a number, found nothing")
    try:
        return float(words[0])
    except ValueError:
        word = words[0][:40].decode(errors="replace")
        raise ValueError(f"expected a number, found {word!r}") from None


def _extract_field(document: Any, path: str) -> float:
    """Return the number at a dotted path such as disks.0.used. Raises `ValueError`."""
    value = document
    for step in path.split("."):
        try:
            value = value[int(step)] if isinstance(value, list) else value[step]
        except (LookupError, ValueError, TypeError):
            raise ValueError(f"{path}: there is no {step!r} in the response") from None
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise ValueError(f"{path}: expected a number, found {str(value)[:40]!r}")
    return float(value)
