"""Tests the table of a sweep, and its sensitivities, exports, plots and report."""

from __future__ import annotations

import csv
import json
import math
import os
from collections.abc import Callable
from pathlib import Path

import numpy as np
import pytest
from pyarrow import parquet

from priomon_core.errors import SettingError
from priomon_results.files import write_columns
from priomon_results.plots.chart import PALETTE, Chart
from priomon_results.plots.render import save_chart
from priomon_results.stats.quantiles import interval_name, median_interval
from priomon_results.store import Store
from priomon_results.sweep.plots import plot_heat_map, plot_measure, plot_overview
from priomon_results.sweep.report import write_sweep_report
from priomon_results.sweep.store import SweepError
from priomon_results.sweep.table import (
    SweepTable,
    group_estimates,
    main_measures,
    point_section,
    read_runs,
    read_table,
    sensitivities,
    table_columns,
)

MakeSweep = Callable[..., Path]
FANOUT, LOSS = "gossip.fanout", "network.loss"


def test_chart_is_drawn_again_only_if_its_files_show_something_else(tmp_path: Path) -> None:
    png = tmp_path / "it.png"

    def save(title: str) -> tuple[int, bytes]:
        save_chart(Chart(title, "", reason="empty"), tmp_path / "it")
        return png.stat().st_mtime_ns, png.read_bytes()

    assert (first := save("one")) == save("one")
    os.utime(png, (1e10, 1e10))  # as if something else had replaced it
    assert save("one")[0] not in (first[0], 10**19)
    assert save("two")[1] != first[1]


def read(path: Path) -> SweepTable:
    with Store(path, readonly=True) as store:
        return read_table(store)


@pytest.fixture
def table(make_sweep: MakeSweep) -> SweepTable:
    """Return a sweep whose traffic rises with the fanout and falls slightly with loss."""
    return read(
        make_sweep(
            {FANOUT: [1, 2, 3], LOSS: [0.0, 0.5]},
            lambda fanout, loss, seed: 100 * fanout - 10 * loss + seed,
        )
    )


def test_rows_have_values_units_and_seeds(table: SweepTable) -> None:
    first = table.rows_of("bytes per node")[0]
    assert (first.axes, first.unit, first.seeds) == ({FANOUT: 1, LOSS: 0.0}, "B/s", 3)
    assert (first.low, first.median, first.high) == (101.5, 102.0, 102.5)
    assert table.rows_of("dissemination to 100 %")[0].median is None
    assert table.rows_of("cpu: error p99")[0].unit == "%"


def test_settings_that_change_together_are_one_dimension(make_sweep: MakeSweep) -> None:
    bound, other = "metrics.cpu.bound", "metrics.memory.bound"
    pairs = {(5, 2): 1, (10, 4): 2}
    path = make_sweep(
        {bound: [5, 10], other: [2, 4], FANOUT: [1, 2]},
        lambda bound, fanout, seed: 1.0,
        change=lambda summary, **values: None,
    )
    table = read(path)
    assert table.dimensions() == [bound, other, FANOUT]
    together = SweepTable(
        table.sweep, [row for row in table.rows if (row.axes[bound], row.axes[other]) in pairs]
    )
    assert together.dimensions() == [bound, FANOUT]


def test_setting_with_a_single_value_is_not_a_sweep_dimension(make_sweep: MakeSweep) -> None:
    assert read(
        make_sweep({FANOUT: [1], LOSS: [0.0, 0.1]}, lambda fanout, loss, seed: 1.0)
    ).dimensions() == [LOSS]


def test_group_estimates_combines_points_with_equal_settings(table: SweepTable) -> None:
    over_loss = group_estimates(table.rows_of("bytes per node"), [FANOUT])
    assert over_loss[(1,)] == pytest.approx((98.25, 99.5, 100.75))
    assert group_estimates(table.rows_of("bytes per node"), [FANOUT, LOSS])[(1, 0.5)] == (
        96,
        97,
        98,
    )
    assert all(
        math.isinf(value)
        for value in group_estimates(table.rows_of("dissemination to 100 %"), [FANOUT])[(1,)]
    )


def test_dominant_setting_has_the_highest_sensitivity(table: SweepTable) -> None:
    by_path = {
        effect.path: effect for effect in sensitivities(table) if effect.measure == "bytes per node"
    }
    assert [*by_path] == [FANOUT, LOSS]
    assert by_path[FANOUT].share > 0.98
    assert by_path[LOSS].share < 0.02
    assert by_path[FANOUT].correlation == pytest.approx(0.956, abs=0.01)
    assert (by_path[LOSS].correlation or 0) < 0
    assert not any(effect.measure == "redundancy" for effect in sensitivities(table))


def test_equal_medians_share_their_rank(make_sweep: MakeSweep) -> None:
    table = read(make_sweep({FANOUT: [1, 2, 3, 4, 5, 6]}, lambda fanout, seed: max(fanout, 4.0)))
    (effect,) = [effect for effect in sensitivities(table) if effect.measure == "bytes per node"]
    assert effect.correlation == pytest.approx(math.sqrt(12.5 / 17.5))  # 2.5 four times, 5 and 6


def test_text_setting_has_a_sensitivity_but_no_correlation(make_sweep: MakeSweep) -> None:
    table = read(
        make_sweep(
            {"gossip.strategy": ["a", "b"], LOSS: [0.0, 0.1]},
            lambda strategy, loss, seed: 1.0 if strategy == "a" else 9,
        )
    )
    (first, *_) = [effect for effect in sensitivities(table) if effect.measure == "bytes per node"]
    assert (first.path, first.correlation) == ("gossip.strategy", None)
    assert first.share == pytest.approx(1.0)


def test_noise_gives_low_sensitivity_for_a_setting_with_many_values(make_sweep: MakeSweep) -> None:
    noise = [
        0.31,
        0.92,
        0.17,
        0.55,
        0.71,
        0.08,
        0.99,
        0.43,
        0.64,
        0.26,
        0.87,
        0.02,
        0.48,
        0.79,
        0.35,
        0.6,
    ]
    table = read(make_sweep({"n": list(range(16))}, lambda n, seed: 100 + noise[n], seeds=1))
    (effect,) = [effect for effect in sensitivities(table) if effect.measure == "bytes per node"]
    assert effect.share < 0.3


def test_exports_contain_the_whole_table(table: SweepTable, tmp_path: Path) -> None:
    for form in ("csv", "json", "parquet"):
        write_columns(table_columns(table), form, str(tmp_path / f"points.{form}"))  # type: ignore[arg-type]
    rows = list(csv.DictReader((tmp_path / "points.csv").read_text().splitlines()))
    assert [*rows[0]] == [
        "point",
        "role",
        FANOUT,
        LOSS,
        "measure",
        "unit",
        "seeds",
        "low",
        "median",
        "high",
        "ci95_low",
        "ci95_high",
        "finished",
        "min",
        "max",
        *("mean", "mean_ci95_low", "mean_ci95_high"),
    ]
    assert len(rows) == len(table.rows)
    assert {row["median"] for row in rows if row["measure"] == "dissemination to 100 %"} == {""}
    objects = json.loads((tmp_path / "points.json").read_text())
    assert [row["median"] for row in objects] == [row.median for row in table.rows]
    assert parquet.read_table(tmp_path / "points.parquet").column(LOSS).to_pylist() == [
        row.axes[LOSS] for row in table.rows
    ]


def test_setting_with_both_numbers_and_strings_is_exported_as_text(make_sweep: MakeSweep) -> None:
    table = read(make_sweep({"n": [1, "auto"]}, lambda n, seed: 1.0))
    assert set(table_columns(table)["n"]) == {"1", "auto"}
    assert table.levels("n") == [1, "auto"]


@pytest.mark.parametrize(
    ("axes", "panels", "labels"),
    [
        ({"a": [1, 2, 3]}, 1, {""}),
        ({"a": [1, 2, 3], "b": ["x", "y"]}, 1, {"", "b x", "b y"}),
        ({"a": list(range(7)), "b": list(range(7))}, 1, {""}),
        ({"a": [1, 2], "b": [1, 2], "c": [1, 2]}, 2, {"", "b 1", "b 2"}),
        ({path: [1, 2] for path in "abcd"}, 4, {""}),
    ],
)
def test_overview_layout_depends_on_the_settings(
    make_sweep: MakeSweep, axes: dict[str, list[int]], panels: int, labels: set[str]
) -> None:
    table = read(
        make_sweep(
            axes,
            lambda seed, **values: (
                10.0 + sum(len(str(value)) + (value == 2) for value in values.values())
            ),
            seeds=2,
        )
    )
    chart = plot_overview(table)
    assert len(chart.panels) == panels
    assert {shape.label for shape in chart.panels[0].shapes} == labels
    assert len(chart.panels[0].notes) == (49 if len(axes["a"]) == 7 else 0)


def test_sweep_plot_shows_median_and_range_and_connects_points_on_a_numeric_axis(
    table: SweepTable, make_sweep: MakeSweep
) -> None:
    chart = plot_measure(table, LOSS, "bytes per node", FANOUT)
    (panel,) = chart.panels
    dots = {shape.label: shape.y[:, 0].tolist() for shape in panel.shapes if shape.label}
    assert dots == {"fanout 1": [102, 97], "fanout 2": [202, 197], "fanout 3": [302, 297]}
    line, bars, _ = panel.shapes[:3]
    assert (line.y.tolist(), bars.y.tolist()) == ([102, 97], [[101, 103], [96, 98]])
    assert chart.caption.endswith("point: median of the seeds, bar: range")
    assert (panel.x.label, panel.y.label) == (LOSS, "traffic (B/s)")
    found = read(
        make_sweep(
            {"gossip.strategy": ["tree", "rumor"]},
            lambda strategy, seed: len(strategy) + seed,
            seeds=6,
        )
    )
    (panel,) = plot_overview(found).panels
    assert [shape.y.tolist() for shape in panel.shapes] == [
        [[5, 10], [6, 11]],
        [[7.5], [8.5]],
    ]


def test_heat_map_distinguishes_events_that_never_occurred_from_points_not_run(
    make_sweep: MakeSweep,
) -> None:
    def late(summary: dict[str, object], fanout: int, loss: float, seed: int) -> str | None:
        summary["convergence_rounds"] = None if loss else 3.0
        return "left out" if fanout == 2 and loss else None

    table = read(
        make_sweep({FANOUT: [1, 2], LOSS: [0.0, 0.5]}, lambda fanout, loss, seed: 1.0, change=late)
    )
    (panel,) = plot_heat_map(table, FANOUT, LOSS, ["convergence"]).panels
    assert sorted(text for _, _, text in panel.notes) == ["3", "3", "never"]


def test_structured_settings_are_formatted_as_text(make_sweep: MakeSweep) -> None:
    bursts = '{"kind": "bursts", "lasts": "2 s"}'
    table = read(make_sweep({LOSS: [0.1, bursts, "[]"]}, lambda loss, seed: 1.0 + (loss == 0.1)))
    assert [row[0] for row in point_section(table).rows] == ["0.1", "bursts, lasts 2 s", "none"]
    assert [*(plot_overview(table).panels[0].x.names or {}).values()] == [
        "0.1",
        "bursts, lasts 2 s",
        "none",
    ]


def test_overview_has_a_panel_per_setting_for_four_settings(make_sweep: MakeSweep) -> None:
    table = read(
        make_sweep({path: [1, 2] for path in "abcd"}, lambda a, b, c, d, seed: 100 * a + 10 * b + c)
    )
    chart = plot_overview(table)
    assert chart.panels[1].shapes[0].y.tolist() == [161.5, 171.5]
    assert chart.caption.endswith(
        "point: median over those of a, b, c and d that are not on its axis, bar: their quartiles"
    )


def test_sweep_over_an_error_bound_shows_the_error_in_the_unit_of_the_metric(
    make_sweep: MakeSweep,
) -> None:
    def errors(summary: dict[str, dict[str, dict[str, float]]], bound: int, seed: int) -> None:
        summary["error"]["cpu"]["p99"] = bound

    table = read(
        make_sweep({"metrics.cpu.bound": [5, 10]}, lambda bound, seed: 100.0 / bound, change=errors)
    )
    assert main_measures(table) == ["bytes per node", "cpu: error p99"]


@pytest.mark.parametrize(("extra", "is_heat_map"), [(0, False), (1, True)])
def test_sweep_plot_becomes_a_heat_map_when_the_colours_run_out(make_sweep, extra, is_heat_map):
    axes = {FANOUT: [*range(1, len(PALETTE) + extra + 1)], LOSS: [0.0, 0.5]}
    table = read(make_sweep(axes, lambda fanout, loss, seed: fanout + loss, seeds=1))
    (panel,) = plot_measure(table, LOSS, "bytes per node", FANOUT).panels
    assert panel.y.label.startswith("traffic") != is_heat_map


def test_unknown_setting_or_measure_is_reported(table: SweepTable) -> None:
    with pytest.raises(
        SweepError,
        match=r"nodes: the sweep does not vary this setting; it varies gossip\.fanout, network",
    ):
        plot_measure(table, "nodes", "lag p99")
    with pytest.raises(
        SettingError,
        match=r"unknown measure 'lag p98'; did you mean lag p99.* expected one of age p50",
    ):
        plot_measure(table, FANOUT, "lag p98")


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("lag_p99", "lag p99"),
        ("Lag P99", "lag p99"),
        ("bytes", "traffic"),
        ("lower bound", "every update once"),
    ],
)
def test_measures_are_found_by_identifier_and_deprecated_name(
    make_sweep: MakeSweep, text: str, name: str
) -> None:
    def add_measure(summary, **values) -> None:
        summary["every_update_once_bytes_per_node_per_second"] = 7.0

    table = read(make_sweep({FANOUT: [1, 2]}, lambda fanout, seed: 100.0, change=add_measure))
    assert plot_measure(table, FANOUT, text).panels[0].y.label.startswith(name)


def test_report_has_points_sensitivities_and_failures(
    make_sweep: MakeSweep, tmp_path: Path
) -> None:
    def fail(summary: object, fanout: int, seed: int) -> str | None:
        return "crashed <here>" if (fanout, seed) == (3, 2) else None

    path = make_sweep({FANOUT: [1, 2, 3]}, lambda fanout, seed: 100.0 * fanout + seed, change=fail)
    with Store(path, readonly=True) as store:
        table = read_table(store)
        write_sweep_report(store, table, tmp_path / "sweep.html", "repeat me")
    assert {picture.name for picture in (tmp_path / "plots").iterdir()} == {
        "headlines.png",
        "headlines.svg",
        "sweep.svg",
        "sweep.png",
        "sweep-traffic_by_purpose.svg",
        "sweep-traffic_by_purpose.png",
    }
    html = (tmp_path / "sweep.html").read_text()
    assert "3 points, each with 3 seeds. 1 run failed; the reasons are below." in html
    assert "Most of the variation of traffic is due to gossip.fanout." in html
    assert "102 [101 103]" in html and "Points: medians of 3 seeds [range]" in html
    assert "crashed &lt;here&gt;" in html
    assert '<figure tabindex="0"><svg' in html
    assert "repeat me" in html


def test_plot_of_a_sweep_without_results_explains_why_it_is_empty(make_sweep: MakeSweep) -> None:
    table = read(
        make_sweep({"a": [1, 2]}, lambda a, seed: 1.0, change=lambda summary, a, seed: "all fail")
    )
    assert plot_overview(table).reason == "No measure varies between complete points."


def test_each_seed_has_a_row_with_all_measures(make_sweep: MakeSweep) -> None:
    with Store(
        make_sweep({FANOUT: [1, 2]}, lambda fanout, seed: 100.0 * fanout + seed), readonly=True
    ) as store:
        runs = read_runs(store)
    assert (runs["point"], runs["seed"]) == ([1, 1, 1, 2, 2, 2], [1, 2, 3, 1, 2, 3])
    assert runs[FANOUT] == [1, 1, 1, 2, 2, 2]
    assert runs["bytes per node"] == [101, 102, 103, 201, 202, 203]


def test_median_interval_needs_six_values_and_has_95_percent_coverage() -> None:
    assert median_interval([2, 1, 5, 4, 3]) == (1, 5)
    assert [interval_name(count) for count in (5, 6)] == ["range", "95% interval"]
    assert median_interval([6, 1, 5, None, 3, 2]) == (1, math.inf)
    random = np.random.default_rng(1)
    for count in (6, 10, 25):
        found = [median_interval(random.exponential(1 / math.log(2), count)) for _ in range(2_000)]
        inside = [low <= 1 <= high for low, high in found]
        assert sum(inside) / 2_000 >= 0.945


@pytest.mark.parametrize("columns", [2, 31])
def test_heat_map_cells_tile_the_grid_and_darken_with_the_value(make_sweep: MakeSweep, columns):
    axes = {FANOUT: [*range(1, columns + 1)], LOSS: [0.0, 0.5]}
    table = read(make_sweep(axes, lambda fanout, loss, seed: 10 * fanout + loss, seeds=1))
    (panel,) = plot_heat_map(table, FANOUT, LOSS, ["bytes per node"]).panels
    cells = sorted(panel.shapes, key=lambda cell: cell.opacity)
    assert [(cell.x.min(), cell.x.max(), cell.y.min(), cell.y.max()) for cell in cells] == [
        (x - 0.5, x + 0.5, y - 0.5, y + 0.5) for x in range(columns) for y in range(2)
    ]
    assert 0 < cells[0].opacity < 0.1 and 0.5 < cells[-1].opacity < 0.7  # the text stays readable
    assert (panel.x.low, panel.x.high) == (-0.5, columns - 0.5) and len(panel.x.names) <= 8
    legend = [cell.label for cell in cells if cell.label]
    notes = [(round(x), round(y), text) for x, y, text in panel.notes]
    if columns == 2:
        assert (legend, notes) == ([], [(0, 0, "10"), (0, 1, "10.5"), (1, 0, "20"), (1, 1, "20.5")])
    else:
        assert (legend, notes) == (["10", "310"], [])


@pytest.mark.parametrize("count", [1100, 10_000])
def test_interval_of_many_seeds_matches_the_normal_approximation(count):
    low, high = median_interval(range(count))
    assert high - low == pytest.approx(1.96 * count**0.5, abs=2)
