"""Renders a report as the status page and its badges.

The page has no scripts, and its style sheet is inline. A proxy therefore has to publish nothing but
/status. All links are relative, so the proxy may add a prefix.
"""

from __future__ import annotations

import gzip
import re
import unicodedata
from base64 import b64encode
from collections import Counter, defaultdict
from collections.abc import Iterator
from datetime import datetime
from functools import cache, lru_cache
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from priomon_core.helpers.formatting import format_duration, format_names
from priomon_monitor.checks.uptime_record import DAYS, Totals
from priomon_monitor.status import summary
from priomon_monitor.status.report import Report, Service, State
from priomon_node.web.responses import COMMON_FILES

if TYPE_CHECKING:
    from jinja2 import Environment

PAGE_PATH = "/status"
TEMPLATES = Path(__file__).parent / "templates"
STYLE_SHEETS = (COMMON_FILES / "tokens.css", TEMPLATES / "status.css")
REFRESH_SECONDS = 60
GOOD_UPTIME = 0.99  # the badge of a lower uptime is not green
# The approximate widths of the badges' characters in pixels. The text is scaled to their sum.
NARROW_CHARACTERS = frozenset(" .,:;!|'()fijlrtI")
NARROW_WIDTH, NORMAL_WIDTH, WIDE_WIDTH = 4, 7, 11


class Document(NamedTuple):
    """A response, with its body both plain and compressed."""

    status: int
    headers: dict[str, str]
    body: bytes
    gzipped: bytes


def render_documents(report: Report) -> dict[str, Document]:
    """Return the page and all badges, by path. This takes too long for the event loop."""
    return {PAGE_PATH: _render_page(report), **dict(_render_badges(report))}


def slug_of(name: str) -> str:
    """Return the part of a badge's URL that stands for a display name, such as online-shop."""
    return "-".join(re.findall(r"\w+", name.lower())) or name.encode().hex()


def _name_badges(report: Report) -> dict[tuple[str, str], str]:
    """Return the part of the URL for each service's own badges, by its group and name."""
    slugs = {
        (each.group, each.name): ".".join(map(slug_of, filter(None, (each.group, each.name))))
        for each in report.services
    }
    counts = Counter(slugs.values())  # names may differ only in case or punctuation
    return {
        names: slug
        if counts[slug] == 1
        else f"{slug}.{sha256(repr(names).encode()).hexdigest()[:6]}"
        for names, slug in slugs.items()
    }


def _render_page(report: Report) -> Document:
    # The template lists the days of one service at a time. Keeping thousands of them alive would
    # trigger full garbage collections, which also stop the event loop.
    groups = defaultdict(list)
    for service in report.services:
        groups[service.group].append(service)
    state, headline = summary.headline(report)
    incidents, has_older_incidents = summary.list_incidents(report)
    style = _style()
    html = (
        _environment()
        .get_template("page.html")
        .render(
            report=report,
            style=style,
            state=state,
            headline=headline,
            groups=groups,
            badges=_name_badges(report),
            maintenance=summary.list_maintenance(report),
            incidents=incidents,
            has_older_incidents=has_older_incidents,
        )
    )
    style_hash = b64encode(sha256(style.encode()).digest()).decode()
    headers = {
        "content-type": "text/html; charset=utf-8",
        "content-security-policy": (
            f"default-src 'none'; style-src 'sha256-{style_hash}'; img-src data:; "
            "base-uri 'none'; form-action 'none'"
        ),
        "refresh": str(REFRESH_SECONDS),
    }
    # A proxy with several agents behind it takes 503 as the signal to try another one.
    return _document(200 if report.is_current else 503, headers, html)


def _render_badges(report: Report) -> Iterator[tuple[str, Document]]:
    """Yield each badge with its path. A name without its group stands for the worst namesake."""
    own_slugs = _name_badges(report)
    taken = set(own_slugs.values())
    by_slug: dict[str, list[tuple[Service, Totals]]] = defaultdict(list)
    for service in report.services:
        totals = summary.total_of(service, report.now)
        for slug in (own_slugs[service.group, service.name], *{slug_of(service.name)} - taken):
            by_slug[slug].append((service, totals))
    for slug, pairs in by_slug.items():
        name = pairs[0][0].name
        state = summary.worst_state(service.state for service, _ in pairs)
        yield f"{PAGE_PATH}/badges/{slug}.svg", _render_badge(name, state, state)
        totals = min((totals for _, totals in pairs), key=lambda each: each.uptime or 0)
        if totals.uptime is None:
            colour = State.UNKNOWN
        else:
            colour = State.OPERATIONAL if totals.uptime >= GOOD_UPTIME else State.DEGRADED
        badge = _render_badge(f"{name} uptime", summary.format_uptime(totals), colour)
        yield f"{PAGE_PATH}/badges/{slug}/uptime.svg", badge


@lru_cache(maxsize=256)
def _render_badge(label: str, value: str, colour: State) -> Document:
    svg = _environment().get_template("badge.svg").render(label=label, value=value, colour=colour)
    headers = {"content-type": "image/svg+xml", "content-security-policy": "default-src 'none'"}
    return _document(200, headers, svg)


def _document(status: int, headers: dict[str, str], text: str) -> Document:
    body = text.encode()
    return Document(status, headers, body, gzip.compress(body, compresslevel=6, mtime=0))


@cache
def _style() -> str:
    css = "".join(path.read_text("utf-8") for path in STYLE_SHEETS)
    return re.sub(r"/\*.*?\*/", "", css, flags=re.DOTALL)


@cache
def _environment() -> Environment:
    from jinja2 import Environment, FileSystemLoader, StrictUndefined  # few agents need it

    environment = Environment(
        loader=FileSystemLoader(TEMPLATES),
        autoescape=True,
        auto_reload=False,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters.update(
        date=_format_date,
        days=summary.list_days,
        duration=format_duration,
        names=format_names,
        time=lambda seconds, zone="UTC": f"{_in_zone(seconds, zone):%H:%M}",
        tooltip=_describe_day,
        total=summary.total_of,
        uptime=summary.format_uptime,
        width=_text_width,
        zone_name=lambda seconds, zone: _in_zone(seconds, zone).tzname(),
    )
    return environment


def _in_zone(seconds: float, zone: str) -> datetime:
    from zoneinfo import ZoneInfo  # few agents need it

    return datetime.fromtimestamp(seconds, ZoneInfo(zone))


@lru_cache(maxsize=4 * DAYS)
def _format_date(seconds: float, zone: str = "UTC") -> str:
    moment = _in_zone(seconds, zone)
    return f"{moment.day} {moment:%b %Y}"


def _describe_day(day: summary.Day) -> str:
    date, totals = _format_date(day.start), day.totals
    if day.level == "none":
        return f"{date}: no data"
    downtime = f"down for {format_duration(max(totals.down, 1))}" if totals.down else "no downtime"
    coverage = f" in {format_duration(totals.observed)} of data" if day.is_partial else ""
    return f"{date}: {downtime}{coverage}"


def _text_width(text: str) -> int:
    width = 0
    for character in text:
        if character in NARROW_CHARACTERS:
            width += NARROW_WIDTH
        elif character in "mwMW%" or unicodedata.east_asian_width(character) in ("W", "F"):
            width += WIDE_WIDTH
        else:
            width += NORMAL_WIDTH
    return width
