"""The verb `history`: what happened to all machines; or what one of them did, and what happened to
it.
"""

from __future__ import annotations

import csv
import json
import re
import sys
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from itertools import groupby
from math import log1p
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode

import click

from priomon_core.formatting import (
    escape_spreadsheet,
    format_duration,
    format_names,
    format_quantity,
)
from priomon_node.cli import examples
from priomon_node.cli.common import Duration, agent_options, complete_machine_name, format_columns
from priomon_node.display.text import render_chart

if TYPE_CHECKING:
    from priomon_node.client import Client, Json

MAX_POINTS = 2000  # at most, in which values are asked for
CURVE_WIDTH = 30  # characters of a curve
REQUEST_TIMEOUT_SECONDS = 30.0  # seconds for an answer
HOUR, DAY = 3600.0, 86_400.0


def parse_time(text: str, now: datetime) -> datetime:
    """The time in `14:30`, which is the last one before `now`, `yesterday 14:30` or ISO 8601.

    Raises `ValueError`.
    """
    if (found := re.fullmatch(r"(yesterday )?(\d\d?):(\d\d)", text)) is None:
        return datetime.fromisoformat(text)
    at = now.replace(hour=int(found[2]), minute=int(found[3]), second=0, microsecond=0)
    yesterday = at - timedelta(days=1)
    # Where summer time ends, an hour comes twice.
    today = () if found[1] else (at.replace(fold=1), at.replace(fold=0))
    return next((each for each in today if each.timestamp() <= now.timestamp()), yesterday)


def _end(_: click.Context, __: click.Parameter, text: str | None) -> float | None:
    """The option --at in Unix seconds."""
    now = datetime.now()
    try:
        end = None if text is None else parse_time(text, now).timestamp()
    except ValueError:
        raise click.BadParameter(
            f"expected something like 03:00, 'yesterday 14:30' or 2026-12-17T14:30, found {text!r}"
        ) from None
    if end is not None and end > now.timestamp():
        raise click.BadParameter(f"{text} is in the future")
    return end


@click.command(
    epilog=examples(
        "priomon history",
        "priomon history web-3",
        "priomon history web-3 --at 03:00",
        "priomon history web-3 --at 'yesterday 14:30' --last 15m",
        "priomon history --last 1d --csv > day.csv",
    )
)
@click.argument("node", required=False, shell_complete=complete_machine_name)
@click.option(
    "--at",
    callback=_end,
    metavar="TIME",
    help="Go back to 03:00, 'yesterday 14:30', or a time in ISO 8601.",
)
@click.option(
    "--last",
    type=Duration(),
    help="How much to show: 30m, 6h, 2d.  [default: 1h, or 1d of all machines]",
)
@click.option("--metric", "only", metavar="NAME", help="Show this metric only.")
@click.option("--csv", "as_csv", is_flag=True, help="Print CSV, without NODE of all machines.")
@agent_options
def history(
    agent: Client,
    node: str | None,
    at: float | None,
    last: float | None,
    only: str | None,
    as_csv: bool,
    as_json: bool,
) -> None:
    """Show what happened to all machines, or what one of them did.

    Every machine knows the past of all others, also of those that are down. --at alone shows what
    was before and after that time; with --last it ends there.
    """
    usual = DAY if node is None and not as_csv else HOUR
    overview = agent.request("GET", "/v1/overview", "metrics")
    now = overview["unix_seconds"]
    until = now if at is None else at if last else min(at + usual / 2, now)
    asks_for_past, last = bool(at or last), last or usual
    if node is None and not (as_csv or only):
        events, known, oldest = _events(agent, until - last, until)
        unknown = known if asks_for_past and known > until - last else None
        click.echo(
            json.dumps(events)
            if as_json
            else "\n".join([*_happened(events, last, unknown), *_retention(oldest, now)])
        )
        return
    metrics = [metric for metric in overview["metrics"] if only in (None, metric["name"])]
    if not metrics:
        raise click.UsageError(
            f"--metric {only}: expected one of "
            f"{', '.join(metric['name'] for metric in overview['metrics'])}"
        )

    def ask(name: str) -> Json:
        asked = urlencode(
            {"seconds": last, "until": until, "points": MAX_POINTS}
            | ({"metric": only} if only else {})
        )
        return agent.request(
            "GET",
            f"/v1/history/{quote(name, safe='')}?{asked}",
            "times",
            patience=REQUEST_TIMEOUT_SECONDS,
        )

    if as_csv:
        writer = csv.writer(sys.stdout, lineterminator="\n")
        writer.writerow(["time", "node", *(metric["name"] for metric in metrics)])
        for name in [each["name"] for each in overview["nodes"]] if node is None else [node]:
            writer.writerows(_rows(ask(name), metrics))
    elif node is None:
        raise click.UsageError(
            f"--metric is for a machine, such as {overview['nodes'][0]['name']}; name one, "
            "or add --csv for all"
        )
    else:
        past = ask(node)
        lines = [
            *_in_words(past, metrics, until - last, until, at or until),
            *_retention(past.get("oldest_unix_seconds"), now),
        ]
        click.echo(json.dumps(past) if as_json else "\n".join(lines))


def _retention(oldest: float | None, now: float) -> list[str]:
    """Return the closing lines, which say how far back the history reaches.

    Agents before 0.3.0 do not report that.
    """
    if oldest is None:
        return []
    return [
        "",
        (
            f"The history reaches back {format_duration(now - oldest)}, "
            f"to {datetime.fromtimestamp(oldest):%Y-%m-%d %H:%M}."
        ),
    ]


def _events(agent: Client, since: float, until: float) -> tuple[list[Json], float, float | None]:
    """Return the events of all machines from `since` to `until`, the time from which they are
    complete, and the start of the history.

    Times are Unix seconds. One answer holds only the newest events, so this may ask several times.
    """
    events: list[Json] = []
    oldest = None
    while until > since:
        asked = urlencode({"seconds": until - since, "until": until})
        answer = agent.request(
            "GET", f"/v1/happened?{asked}", "events", patience=REQUEST_TIMEOUT_SECONDS
        )
        events, until = answer["events"] + events, answer.get("since_unix_seconds", since)
        oldest = answer.get("oldest_unix_seconds")
        if not answer["events"]:
            break
    return events, until, oldest


def _happened(events: Sequence[Json], last: float, unknown: float | None) -> Iterator[str]:
    """What happened to all machines, a paragraph for each day.

    Of the time before `unknown` nothing is known.
    """
    if unknown is not None:
        yield (
            f"Nothing is known of the time before {datetime.fromtimestamp(unknown):%-d %B, %H:%M}."
        )
    elif not events:
        yield f"Nothing happened within {format_duration(last)}."
    rows = [
        (datetime.fromtimestamp(event["unix_seconds"]), format_names(event["nodes"]), event["text"])
        for event in events
    ]
    lines = (
        format_columns([(f"{at:%H:%M}", *cells) for at, *cells in rows]).splitlines()
        if rows
        else []
    )
    for day, group in groupby(zip(rows, lines, strict=True), lambda row: f"{row[0][0]:%A, %-d %B}"):
        yield from (day, *(f"  {line}" for _, line in group))


def _steps(past: Json, metric: Json, part: str) -> list[float | None]:
    """The lowest, mean or highest value of each step."""
    found: list[float | None] = past["metrics"].get(metric["name"], {}).get(part) or [None] * len(
        past["times"]
    )
    return found


def _rows(past: Json, metrics: Sequence[Json]) -> Iterator[tuple[Any, ...]]:
    """Time, node and means, from when on every metric has a value that ever has one: a simulation
    can replay them then.
    """
    means = [_steps(past, metric, "mean") for metric in metrics]
    begin = max(
        next((i for i, mean in enumerate(column) if mean is not None), 0) for column in means
    )
    for time, *values in [*zip(past["times"], *means, strict=True)][begin:]:
        if any(value is not None for value in values):
            yield time, escape_spreadsheet(past["node"]), *values


def _in_words(
    past: Json, metrics: Sequence[Json], since: float, until: float, chosen: float
) -> Iterator[str]:
    """The time, a table of the metrics with their values at the `chosen` time, and the events."""

    def at(seconds: float) -> str:
        return f"{datetime.fromtimestamp(seconds):%Y-%m-%d %H:%M}"

    day, begin, end = at(until)[:11], at(since), at(until)
    yield f"{past['node']} from {begin} to {end.removeprefix(begin[:11])}\n"
    rows = [("metric", f"at {at(chosen)[11:]}", "lowest", "mean", "highest", "")]
    now = bisect_right(past["times"], chosen) - 1
    for metric in metrics:
        low, mean, high = (_steps(past, metric, part) for part in ("low", "mean", "high"))
        if known := [value for value in mean if value is not None]:
            highest = max(value for value in high if value is not None)
            cells = (
                mean[now],
                min(value for value in low if value is not None),
                sum(known) / len(known),
                highest,
            )
            then, *others = (
                "-" if value is None else format_quantity(value, metric["unit"]) for value in cells
            )
            scale, top = (
                log1p if metric["scale"] == "log" else float,
                100 if metric["unit"] == "%" else highest,
            )
            (line,) = render_chart(
                [None if value is None else scale(value) for value in _means(mean)],
                scale(top) or 1,
                rows=1,
            )
            rows.append((metric["name"], then, *others, line))
    yield format_columns(rows) if len(rows) > 1 else "Nothing is known of its values in this time."
    if past["events"]:
        yield ""
    yield from (
        f"{at(event['unix_seconds']).removeprefix(day)}  {event['text']}"
        for event in past["events"]
    )


def _means(values: Sequence[float | None]) -> Iterator[float | None]:
    """The means of `CURVE_WIDTH` equal parts."""
    for i in range(CURVE_WIDTH):
        part = [
            value
            for value in values[
                len(values) * i // CURVE_WIDTH : len(values) * (i + 1) // CURVE_WIDTH
            ]
            if value is not None
        ]
        yield sum(part) / len(part) if part else None
