"""What a worker does: it runs a point with a seed and reports what came of it as bytes.

A worker is given the whole scenario, so it needs no files but those that the scenario names.
"""

from __future__ import annotations

import json
import time
import traceback
from collections.abc import Iterable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Self, cast

from priomon_core.errors import PriomonError
from priomon_results.schema import RunHeader
from priomon_results.store import Store
from priomon_results.sweep.store import Outcome, Point
from priomon_sim.runner.experiment import InterruptedRunError, execute
from priomon_sim.sweeps.plan import BaseScenario

FILE_HASHES_KEY = "files"  # beside the values of a point: the content of files that they name


class TimeLimitError(PriomonError):
    """A run took longer than the sweep allows."""


def run_point(base: BaseScenario, point: Point) -> Outcome:
    """Run a point with its seed. Whatever goes wrong becomes its error."""
    began = time.perf_counter()

    def check_time(now: int) -> None:
        if base.time_limit is not None and time.perf_counter() - began > base.time_limit / 1e9:
            found = (
                f"took longer than {base.time_limit / 1e9:g} s and was given up at {now / 1e9:g} "
                "s of virtual time"
            )
            raise TimeLimitError(f"{found}; raise sweep.time_limit or make the point smaller")

    def ended(summary: bytes = b"{}", error: str = "") -> Outcome:
        return Outcome(
            point.id, "failed" if error else "complete", time.perf_counter() - began, summary, error
        )

    try:
        values = {
            path: value for path, value in point.parameters.items() if path != FILE_HASHES_KEY
        }
        _, summary = execute(base.variant(values, point.seed), cast(Store, _NoStore()), check_time)
    except InterruptedRunError:
        raise KeyboardInterrupt from None  # of the sweep; nothing else is kept of this run
    except PriomonError as error:
        return ended(error=str(error))
    except MemoryError:
        return ended(
            error="ran out of memory; give it a machine with more, or fewer workers (--jobs)"
        )
    except Exception as error:
        last = traceback.extract_tb(error.__traceback__)[-1]
        return ended(
            error=(
                f"crashed in {Path(last.filename).name}:{last.lineno} ({last.name}) with "
                f"{type(error).__name__}: {error}"
            )
        )
    return ended(json.dumps(summary).encode())


class _NoStore(AbstractContextManager["_NoStore"]):
    """A store that keeps nothing, and the writer of a run in it: a sweep needs the summary alone,
    and rows take a tenth of the time.
    """

    path = Path()
    run = 0

    def begin(self, header: RunHeader) -> Self:
        return self

    def add(self, table: str, rows: Iterable[tuple[Any, ...]]) -> None:
        pass

    def finish(self, status: str, **ending: Any) -> None:
        pass

    def __exit__(self, *exception: object) -> None:
        pass
