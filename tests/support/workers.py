"""A `TimedWorker` for tests of calls that hang."""

from __future__ import annotations

from collections.abc import Callable

from priomon_node.runtime.concurrency import Result, TimedWorker
from tests.support.waiting import WAIT_SECONDS


class OneTimeoutWorker(TimedWorker):
    """A worker that applies `timeout` only to the first call for `subject`.

    All other calls get `WAIT_SECONDS`, so they do not time out on a busy machine.
    """

    def __init__(self, subject: str, timeout: float) -> None:
        super().__init__()
        self._short_timeouts = {subject: timeout}

    def call(self, subject: str, work: Callable[[], Result]) -> Result:
        self._timeout = self._short_timeouts.pop(subject, WAIT_SECONDS)
        return super().call(subject, work)
