"""Collects the caveats of a sweep's runs, and their notes, such as on settings without effect."""

from collections import defaultdict
from itertools import groupby

from priomon_results.measure.catalog import find_built_in
from priomon_results.measure.caveats import CAVEATS, Caveat, find_caveats
from priomon_results.slowdown import SLOWDOWN, name_slowdown
from priomon_results.store import Store
from priomon_results.stored_summaries import parse_summary
from priomon_results.sweep.store import COMPLETE_RUNS, LIVE, MODE

MAX_NOTES = 20  # a note that contains a count can differ in every run
_COMPLETE = (
    f"{COMPLETE_RUNS} AND NOT is_baseline"
    f" AND json_extract(axes, '$.{MODE}') IS NOT '{LIVE}'"  # its simulation has the notes of both
)


def read_notes(store: Store, sweep: int) -> list[str]:
    """Return the distinct notes of a sweep's runs, the most common first."""
    [(runs,)] = store.query(f"SELECT count(*) FROM point WHERE {_COMPLETE}", sweep)
    counts = store.query(
        "SELECT note.value, count(*) FROM point, json_each(summary, '$.notes') AS note"
        f" WHERE {_COMPLETE} GROUP BY 1 ORDER BY 2 DESC, 1",
        sweep,
    )
    notes = [
        note if count == runs else f"in {count:,} of {runs:,} runs, {note}"
        for note, count in counts[:MAX_NOTES]
    ]
    if omitted := len(counts) - len(notes):
        notes.append(f"the column `summary` of the table `point` has {omitted:,} more")
    return notes


def read_caveats(store: Store, sweep: int) -> dict[int, list[Caveat]]:
    """Return the caveats that apply to any of a point's complete runs, by the point's number."""
    found: dict[int, set[Caveat]] = defaultdict(set)
    query = f"SELECT number, summary FROM point WHERE {COMPLETE_RUNS}"
    for point, summary in store.each(query, sweep):
        found[point].update(find_caveats(parse_summary(summary)))
    return {point: sorted(caveats, key=CAVEATS.index) for point, caveats in found.items()}


def describe_slowdown(store: Store, sweep: int) -> str:
    """Return the factors of a sweep's live runs in words, or "" if none was slowed."""
    query = f"SELECT json_extract(summary, '$.{SLOWDOWN}') FROM point WHERE {COMPLETE_RUNS}"
    return name_slowdown(factor for (factor,) in store.query(query, sweep) if factor)


def read_missing_words(store: Store, sweep: int) -> dict[tuple[int, str], str]:
    """Return the word for the missing values of a built-in measure, by point and measure."""
    rows = store.query(
        "SELECT DISTINCT number, measure FROM (SELECT id, sweep, number FROM point)"
        " JOIN (SELECT point, measure, value FROM point_value) ON point = id"
        " WHERE sweep = ? AND number IS NOT NULL AND value IS NULL"
        " AND (point, measure) NOT IN (SELECT point, measure FROM point_unchanged)"
        " AND (sweep, measure) NOT IN (SELECT sweep, measure FROM sweep_measure) ORDER BY number",
        sweep,
    )
    query = "SELECT summary FROM point WHERE (sweep, number, status) = (?, ?, 'complete')"
    words: dict[tuple[int, str], str] = {}
    for point, missing in groupby(rows, lambda row: row[0]):
        summaries = [parse_summary(summary) for (summary,) in store.each(query, sweep, point)]
        for _, name in missing:
            if measure := find_built_in(name):
                words[point, name] = measure.describe_missing(summaries)
    return words
