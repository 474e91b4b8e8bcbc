"""Shows where a run's bytes went: the table of traffic by purpose."""

from collections.abc import Sequence

from priomon_results.formatting import PLACEHOLDER, Section, format_number, format_percent
from priomon_results.measure.entry import Summary
from priomon_results.measure.purposes import (
    NOT_SPLIT,
    NOT_STORED,
    PURPOSES_KEY,
    RATE_KEYS,
    average_purposes,
    explain_remainders,
)

TITLE = "Traffic by purpose"
HEADERS_ROW = "of which headers and encryption"


def purpose_section(summaries: Sequence[Summary]) -> Section:
    """Return a row for each purpose, the largest first, with the mean over these runs.

    A mean keeps the sum of the rows equal to the whole, which a median would not.
    """
    if not all(PURPOSES_KEY in summary for summary in summaries):
        return Section(TITLE, [], [], NOT_STORED)
    groups = [*summaries[0].get("node_groups", ())]
    by_group = [average_purposes([run["node_groups"][g] for run in summaries]) for g in groups]
    rates = {key: average_purposes(summaries, key) for key in RATE_KEYS}
    sizes = rates["bytes_per_second"]
    total = sum(sizes.values())

    def list_cells(purposes: Sequence[str]) -> list[str]:
        messages, size, headers = (sum(rates[key][p] for p in purposes) for key in RATE_KEYS)
        is_split = NOT_SPLIT not in purposes
        return [
            f"{format_number(size)} B/s",
            _format_share(size, total),
            _format_share(headers, size) if headers and is_split else PLACEHOLDER,
            format_number(messages),
            *(format_number(sum(group.get(p, 0.0) for p in purposes)) for group in by_group),
        ]

    rows = [[name, *list_cells([name])] for name in sorted(sizes, key=lambda name: -sizes[name])]
    if len(rows) > 1:
        rows.append(["all", *list_cells([*sizes])])
    if NOT_SPLIT not in sizes and (headers := sum(rates["header_bytes_per_second"].values())):
        cells = f"{format_number(headers)} B/s", _format_share(headers, total)
        rows.append([HEADERS_ROW, *cells, *[""] * (2 + len(groups))])
    headings = ["Purpose", "Sent\nper node", "Share", "Headers", "Messages\nper second"]
    notes = ["A message counts for the purpose for which it was sent.", *explain_remainders(sizes)]
    title = TITLE + (f", mean of {len(summaries)} seeds" if len(summaries) > 1 else "")
    return Section(title, headings + [f"{name}\n(B/s)" for name in groups], rows, " ".join(notes))


def _format_share(part: float, whole: float) -> str:
    return format_percent(round(part / whole, 3) if whole else None)
