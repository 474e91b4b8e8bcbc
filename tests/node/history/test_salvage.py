"""What is left of a damaged history."""

from __future__ import annotations

import sqlite3
import struct
from contextlib import closing, suppress
from pathlib import Path
from random import Random
from typing import Any

import pytest

from priomon_core.metrics import BUILT_IN, Metric
from priomon_node.history.archive import Archive, RepairedError
from priomon_node.history.blocks import TIERS, Block, HistoryEvent, encode_metrics
from priomon_node.history.salvage import PAGE_BYTES, PageReader

DAY = 86_400
BEGIN = 20_000 * DAY
LENGTHS = (9, 90, 300, 6000)  # bytes of tracks; the longest need a second page

Rows = dict[str, set[tuple[Any, ...]]]


@pytest.fixture(scope="module")
def past(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A history with blocks of all tiers and free pages between them."""
    file, random = tmp_path_factory.mktemp("past") / "history.db", Random(1)
    archive = Archive(file, 1_500_000)
    many = encode_metrics([*BUILT_IN, *(Metric(f"metric_{i}", "jobs", 5.0) for i in range(50))])
    for day in range(30):
        for tier in TIERS:
            start = tier.span_start(BEGIN + day * DAY)
            blocks = [
                Block(
                    tier,
                    start,
                    f"node-{i}",
                    many if i == 7 else encode_metrics(BUILT_IN),
                    random.randbytes(random.choice(LENGTHS)),
                )
                for i in range(12)
            ]
            archive.save(
                blocks,
                [
                    HistoryEvent(start + 0.5, "a", "died", "a is down."),
                    HistoryEvent(start, "b", "left", "left"),
                ],
                start,
            )
    archive.close()
    return file


def rows(file: Path) -> Rows:
    """All rows, with the metrics by name."""
    with closing(sqlite3.connect(file)) as database:
        query = "SELECT start, node, declared, track FROM {} JOIN metrics ON id = metrics"
        found = {tier.name: {*database.execute(query.format(tier.name))} for tier in TIERS}
        return found | {"event": {*database.execute("SELECT * FROM event")}}


def stood_on(page: bytes, row: tuple[Any, ...]) -> bool:
    """Whether a part of a row was on a page."""
    at, node, *_, content = row
    if isinstance(content, bytes) and any(
        content[begin : begin + 9] in page for begin in range(0, len(content), 300)
    ):
        return True
    return node.encode() in page and (
        struct.pack(">d", at) in page or int(at).to_bytes(4, "big") in page
    )


def test_every_row_of_a_sound_file_is_found(past: Path) -> None:
    with closing(sqlite3.connect(past)) as database:
        trees = dict(database.execute("SELECT rootpage, name FROM sqlite_master"))
        for table in ("exact", "minutes", "hours", "event"):
            with PageReader(past, trees) as pages:
                assert sorted(pages.rows(table)) == sorted(
                    database.execute(f"SELECT * FROM {table}")
                ), table


@pytest.mark.parametrize(
    ("first", "length"),
    [*((number, 1) for number in range(1, 10)), (3, 4), ("some", 1), ("some", 4)],
)
def test_bad_pages_cost_what_stood_on_them(
    past: Path, tmp_path: Path, first: int | str, length: int
) -> None:
    """Whichever they are: the first, one of the pointer map, a root, or any other."""
    random, sound, everything = Random(2), past.read_bytes(), rows(past)
    for page in (
        random.sample(range(10, len(sound) // PAGE_BYTES + 1), 10) if first == "some" else [first]
    ):
        file, begin, end = (
            tmp_path / f"{page}" / "history.db",
            (page - 1) * PAGE_BYTES,
            (page - 1 + length) * PAGE_BYTES,
        )
        file.parent.mkdir()
        file.write_bytes(sound[:begin] + random.randbytes(end - begin) + sound[end:])
        archive = Archive(file, 10_000_000)
        for i in range(12):
            with suppress(RepairedError):
                archive.read(f"node-{i}", 0, BEGIN + 100 * DAY)
        archive.close()
        lost = {row for table, found in rows(file).items() for row in everything[table] - found}
        assert [row for row in lost if not stood_on(sound[begin:end], row)] == [], page
