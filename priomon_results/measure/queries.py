"""Quorum reads as they ended, and what they come to."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import numpy as np

from priomon_results.stats.quantiles import percentiles

QueryRow = tuple[float, int, int, str, int, int, float | None, int, float | None, int | None]


@dataclass(frozen=True, slots=True)
class Query:
    """A read of node `target` by node `reader`, begun `at` (ns).

    `ok`: the level was met in time; `partial`: it was not, and the answer is what there was;
    neither: there was nothing, and then `latency`, `age` (ns) of the answer and `behind`, the
    number of versions published since, are None. `messages` were sent and received.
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
        """The row of the table `query`, without its number."""
        latency, age = (None if span is None else span / 1e9 for span in (self.latency, self.age))
        ends = (int(self.ok), int(self.partial), latency, self.messages, age, self.behind)
        return (self.at / 1e9, self.reader, self.target, self.level, *ends)


def summarise_queries(queries: Iterable[Query], since: int = 0) -> dict[str, Any] | None:
    """What reads begun from `since` (ns) on came to: count, shares, means and quantiles (seconds);
    None if there are none.

    Latency and age are those of all reads that had an answer, partial ones among them.
    """
    read = [query for query in queries if query.at >= since]
    if not read:
        return None
    answered = [query for query in read if query.latency is not None]
    return {
        "count": len(read),
        "success": sum(query.ok for query in read) / len(read),
        "partial": sum(query.partial for query in read) / len(read),
        "messages_per_query": sum(query.messages for query in read) / len(read),
        "latency_seconds": percentiles(
            np.array([query.latency for query in answered], float) / 1e9
        ),
        "age_seconds": percentiles(np.array([query.age for query in answered], float) / 1e9),
        "versions_behind": percentiles([query.behind for query in answered]),
    }
