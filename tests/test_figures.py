"""`make figures` writes each result into its place in the docs, and reports what fails."""

from pathlib import Path

import pytest

from benchmarks.alerts import open_alerts
from benchmarks.figures import __main__ as figures
from benchmarks.figures import pages, readme
from priomon_core import __version__
from priomon_results.plots.chart import Chart
from priomon_results.plots.render import save_chart

FIRST = "Before\n<!-- figures: demo -->\nold\n<!-- end -->\n"
SECOND = "Between\n<!-- figures: accuracy -->\nstale\n<!-- end -->\nAfter\n"


@pytest.fixture
def page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(pages, "ROOT", tmp_path)
    monkeypatch.setattr(figures, "RUNS", tmp_path / "runs")
    path = tmp_path / "docs/page.md"
    path.parent.mkdir()
    path.write_text(FIRST + SECOND)
    return path


def test_each_place_in_the_docs_has_a_part_of_its_own() -> None:
    names = [place["part"] for _, place in pages.find_places()]
    assert "readme" in names
    assert sorted(names) == sorted(figures.PARTS.keys() & names)


def test_text_replaces_only_its_own_place(page: Path) -> None:
    pages.publish_text("demo", "old too")
    pages.publish_text("demo", "new")
    text = page.read_text()
    assert text.startswith("Before\n<!-- figures: demo -->\n\nnew\n")
    assert text.endswith(f"<!-- end -->\n{SECOND}")
    assert "old" not in text
    assert f"Measured on PrioMon {__version__} with" in text


def test_place_without_an_end_is_refused(page: Path) -> None:
    page.write_text(FIRST.replace("<!-- end -->", "") + SECOND)
    with pytest.raises(ValueError, match="found 0"):
        pages.publish_text("demo", "new")


def test_failed_part_keeps_its_text_and_the_next_one_runs(
    page: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    parts = {"demo": figures.table_from("missing"), "accuracy": lambda _: "fresh"}
    monkeypatch.setattr(figures, "PARTS", parts)
    assert figures.main(["demo", "accuracy"]) == 1
    assert capsys.readouterr().err.endswith("failed: demo\n")
    assert page.read_text().startswith(FIRST)
    assert "fresh" in page.read_text()


def test_demo_is_shortened_to_its_events_and_main_rows_and_must_have_them_all() -> None:
    rows = "Traffic  1 kB/s\nAccuracy  88%\nTraffic cut  3x,\n   before the crash\n"
    metrics = "Metric  Priority\nalarms  critical\ncpu  high\n"
    summary = f"At 1 s\n\nFalse deaths  0\n{rows}Samples  9%\n\n{metrics}memory  low\nreport: a\n"
    assert readme.shorten(summary) == f"At 1 s\n...\n{rows}...\n{metrics}..."
    with pytest.raises(ValueError, match="no row 'Traffic cut'"):
        readme.shorten(summary.replace("Traffic cut", "Delivery rate"))


@pytest.mark.verify
def test_benchmark_of_open_alerts_opens_the_requested_number(tmp_path: Path) -> None:
    firing, *_ = open_alerts.measure(4, ["/", str(tmp_path)])
    assert firing == "4"


@pytest.mark.parametrize("suffix", [".svg", ".png"])
def test_picture_is_replaced_unless_only_the_hash_of_the_code_changes(page, tmp_path, suffix):
    (pictures := page.parent / "pictures").mkdir()

    def publish(caption):
        save_chart(Chart("Lag", caption), tmp_path / "plot")
        pages.publish_picture(tmp_path / f"plot{suffix}", "lag")
        return (pictures / f"lag{suffix}").read_bytes()

    first = publish("PrioMon 0.9.0+5a602594 · 3 seeds")
    assert publish("PrioMon 0.9.0+0123abcd · 3 seeds") == first
    assert publish("PrioMon 0.10.0+0123abcd · 3 seeds") != first
    assert publish("PrioMon 0.9.0+5a602594 · 4 seeds") != first
