"""Tests that the archive finds results, and serves nothing outside their directory."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from priomon_lab.orchestrator.archive import Archive, NotFoundError
from priomon_results.comparison.runs import Comparison
from priomon_results.schema import RunHeader
from priomon_results.store import Store

SCALE_BY_MODE = {"live": 1.0, "sim": 1.02}


def summary(scale: float) -> dict[str, Any]:
    quantiles = {"p50": scale, "p99": 2 * scale}
    return {
        "convergence_seconds": scale,
        "convergence_rounds": scale,
        "coverage_final": 1.0,
        "bytes_per_node_per_second": 100 * scale,
        "messages_per_node_per_second": scale,
        "bytes_per_message": 100.0,
        "redundancy": scale,
        "lag_seconds": quantiles,
        "age_seconds": quantiles,
        "dissemination_seconds": {"t50": scale, "t99": scale, "t100": scale},
        "published": {},
        "filtered": {},
        "error_in_bounds": {},
        "settled_error_in_bounds": {},
    }


def write_run(folder: Path, mode: Any, status: Any = "complete") -> None:
    header = RunHeader(
        mode=mode,
        scenario=folder.name,
        scenario_hash="abc",
        seed=1,
        code_version="1",
        strategy="scuttlebutt",
        nodes=3,
        parameters={"name": folder.name},
        machine={},
    )
    folder.mkdir(parents=True, exist_ok=True)
    with Store(folder / f"{folder.name}.db") as store, store.begin(header) as writer:
        writer.finish(
            status,
            wall_seconds=1.0,
            virtual_seconds=10.0,
            trace_hash="",
            summary=summary(SCALE_BY_MODE[mode]),
        )


@pytest.fixture
def results(tmp_path: Path) -> Path:
    """Create a results directory with a live and a simulated run, and secret files next to it."""
    folder = tmp_path / "results" / "three"
    write_run(folder, "live")
    write_run(folder, "sim")
    (folder / "report.html").write_text("<p>report</p>")
    (folder / "compare").mkdir()
    (folder / "compare" / "lag.svg").write_text("<svg/>")
    (tmp_path / "secret.html").write_text("secret")
    (tmp_path / "elsewhere").mkdir()
    (tmp_path / "elsewhere" / "report.html").write_text("secret")
    write_run(tmp_path / "other" / "outside", "live")
    return tmp_path / "results"


def test_archive_lists_runs_and_files(results: Path) -> None:
    (entry,) = Archive(results).all()
    assert (entry.name, entry.problem) == ("three", None)
    assert [(run.id, run.mode) for run in entry.runs] == [(2, "sim"), (1, "live")]
    assert entry.files == {"report.html", "compare/lag.svg"}


def test_live_and_simulated_runs_are_compared(results: Path) -> None:
    archive = Archive(results)
    comparison = archive.results("three").comparison()
    assert isinstance(comparison, Comparison)
    assert comparison.names == ("simulated", "live")
    rows = {row.measure.name: row for row in comparison.rows}
    assert (rows["bytes per node"].a.median, rows["bytes per node"].b.median) == (102.0, 100.0)
    assert comparison.outside == [name for name, row in rows.items() if row.inside is False]


def test_single_group_is_not_compared(tmp_path: Path) -> None:
    write_run(tmp_path / "results" / "alone", "live")
    archive = Archive(tmp_path / "results")
    assert "there is only one group" in str(archive.results("alone").comparison())


def test_corrupt_store_is_reported_without_hiding_others(results: Path) -> None:
    (results / "broken").mkdir()
    (results / "broken" / "broken.db").write_text("this is no database" * 100)
    broken, three = Archive(results).all()
    assert broken.problem is not None and "it is not an SQLite database" in broken.problem
    assert three.problem is None and len(three.runs) == 2


def test_archive_returns_a_file_with_its_media_type(results: Path) -> None:
    archive = Archive(results)
    assert archive.file("three", "report.html") == (results / "three/report.html", "text/html")
    assert archive.file("three", "compare/lag.svg")[1] == "image/svg+xml"


@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("three", "three.db"),  # a database in use must not be copied
        ("three", "three.db-lock"),
        ("three", "nothing.html"),
        ("three", "compare"),
        ("three", "../../secret.html"),
        ("..", "secret.html"),
        ("..", "elsewhere/report.html"),
        ("three", "/etc/hostname"),
        ("three", "linked.html"),
        ("three", "folder/report.html"),
        ("doorway", "report.html"),
        ("three", "\0.html"),
        ("three", "x" * 5000 + ".html"),
    ],
)
def test_archive_rejects_file_paths_outside_the_results_directory(
    results: Path, name: str, path: str
) -> None:
    outside = results.parent
    (results / "three" / "linked.html").symlink_to(outside / "secret.html")
    (results / "three" / "folder").symlink_to(outside / "elsewhere")
    (results / "doorway").symlink_to(outside / "elsewhere")
    with pytest.raises(NotFoundError, match="there is no report or plot"):
        Archive(results).file(name, path)


def test_archive_follows_symlinks_within_the_results_directory(results: Path) -> None:
    (results / "three" / "again.html").symlink_to(results / "three" / "report.html")
    assert Archive(results).file("three", "again.html")[0].read_text() == "<p>report</p>"


@pytest.mark.parametrize(
    "name", ["..", ".", "", "four", "doorway", "../other/outside", "x" * 5000, "\0"]
)
def test_archive_rejects_result_directories_outside_its_root(results: Path, name: str) -> None:
    (results / "doorway").symlink_to(results.parent / "other" / "outside")
    archive = Archive(results)
    with pytest.raises(NotFoundError, match="there are no results called"):
        archive.results(name)
    assert [entry.name for entry in archive.all()] == ["three"]


def test_symlinked_store_outside_the_root_is_ignored(results: Path) -> None:
    (results / "three" / "stranger.db").symlink_to(
        results.parent / "other" / "outside" / "outside.db"
    )
    entry = Archive(results).results("three")
    assert {run.scenario for run in entry.runs} == {"three"}


def test_interrupted_runs_are_listed(tmp_path: Path) -> None:
    write_run(tmp_path / "results" / "cut", "live", "interrupted")
    (entry,) = Archive(tmp_path / "results").all()
    assert [run.status for run in entry.runs] == ["interrupted"]
