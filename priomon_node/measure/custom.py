"""Reads custom metrics from commands, files and HTTP servers.

settings/metrics.py defines how they are declared. If a source fails, peers at first see its last
value getting older, and after a few seconds see the metric as missing.
"""

from __future__ import annotations

import asyncio
import json
import math
import os
from typing import Any

from priomon_core.helpers.text_files import decode_text
from priomon_node.measure import Value
from priomon_node.measure.checks import LocalCheckRunner
from priomon_node.platform.files import READ_WITHOUT_BLOCKING
from priomon_node.probes.guard import PublicRedirectGuard
from priomon_node.probes.result import ProbeError
from priomon_node.runtime.concurrency import (
    MAX_OUTPUT_BYTES,
    Worker,
    check_output_size,
    run_command,
)
from priomon_node.runtime.redaction import redact
from priomon_node.settings.metrics import CustomMetric


class MetricSource:
    """Reads one custom metric or local check.

    `position` is the number of local checks that start before this one.
    """

    def __init__(self, definition: CustomMetric, position: int = 0) -> None:
        self.definition = definition
        self.check = LocalCheckRunner(definition, position) if definition.kind == "check" else None
        self._worker = Worker()
        self._prober = None
        if self.check is None and (target := definition.probe_target) is not None:
            from priomon_node.probes.prober import Prober  # most agents do not need it

            self._prober = Prober(target, definition.timeout, definition.http, use_proxy=True)

    async def read(self) -> Value:
        """Return the current value or an error message."""
        if self.check is not None:
            return await self.check.read()
        try:
            value = await self._measure() * self.definition.factor
            if not math.isfinite(value):
                raise ValueError(f"expected a finite number, found {value}")
        except Exception as error:  # no failure may affect the other metrics
            return self._describe_error(error)
        return value

    async def _measure(self) -> float:
        definition = self.definition
        if self._prober is not None:
            body = await self._prober.fetch(MAX_OUTPUT_BYTES, PublicRedirectGuard())
            return _extract_field(json.loads(body), definition.field)
        async with asyncio.timeout(definition.timeout):
            if definition.kind == "command":
                output = await run_command(definition.target)
            else:
                output = await self._worker.call(lambda: _read_file(definition.target[0]))
        return _parse_first_word(output)

    def _describe_error(self, error: Exception) -> str:
        """Describe a failed reading, without the secrets in its URL."""
        if isinstance(error, ProbeError):
            return str(error)
        source = redact(self.definition.target[0])
        if isinstance(error, TimeoutError):
            return f"no answer within {self.definition.timeout:g} s from {source}"
        cause = str(getattr(error, "strerror", None) or error) or type(error).__name__
        return f"{source}: {redact(cause, *self.definition.target)}"


def _read_file(path: str) -> bytes:
    descriptor = os.open(path, READ_WITHOUT_BLOCKING)
    try:
        return check_output_size(os.read(descriptor, MAX_OUTPUT_BYTES + 1))
    finally:
        os.close(descriptor)


def _parse_first_word(output: bytes) -> float:
    """Return the first word of the output as a number. Raises `ValueError`."""
    words = decode_text(output, "replace").split(maxsplit=1)
    if not words:
        raise ValueError("expected a number, found nothing")
    try:
        return float(words[0])
    except ValueError:
        raise ValueError(f"expected a number, found {words[0][:40]!r}") from None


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
