"""Records and summarises finished quorum reads."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import numpy as np

from priomon_results.stats.quantiles import percentiles

type QueryRow = tuple[float, int, int, str, int, int, float | None, int, float | None, int | None]


@dataclass(frozen=True, slots=True)
class Query:
    """A read of node `target` by node `reader`, which started at `at`. Times are in ns.

    `ok` means that the consistency level was met in time, and `partial` that it was not but there
    was an answer. `behind` counts the versions published after the returned one. Without an answer,
    `latency`, `age` and `behind` are None. `messages` counts those sent and those received.
    """

    at: int
    reader: int
    target: int
    level: str
    ok: bool
    partial: bool
    latency: int | None
    messages: int
    age: int | None
    behind: int | None

    def row(self) -> QueryRow:
        """Return the row for the table `query`, without the `number` column."""
        latency, age = (
            None if nanoseconds is None else nanoseconds / 1e9
            for nanoseconds in (self.latency, self.age)
        )
        outcome = (int(self.ok), int(self.partial), latency, self.messages, age, self.behind)
        return (self.at / 1e9, self.reader, self.target, self.level, *outcome)


def summarise_queries(queries: Iterable[Query], since: int = 0) -> dict[str, Any] | None:
    """Summarise the reads that started at or after `since` (ns), or return None if there are none.

    Latency and age are in seconds, and cover all answered reads, including partial ones.
    """
    included = [query for query in queries if query.at >= since]
    if not included:
        return None
    answered = [query for query in included if query.latency is not None]
    outdated = sum(bool(query.behind) for query in answered)
    return {
        "count": len(included),
        "success": sum(query.ok for query in included) / len(included),
        "partial": sum(query.partial for query in included) / len(included),
        "outdated": outdated / len(answered) if answered else None,
        "messages_per_query": sum(query.messages for query in included) / len(included),
        "latency_seconds": percentiles(
            np.array([query.latency for query in answered], float) / 1e9
        ),
        "age_seconds": percentiles(np.array([query.age for query in answered], float) / 1e9),
        "versions_behind": percentiles([query.behind for query in answered]),
    }
