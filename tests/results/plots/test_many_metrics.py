"""A plot of many metrics draws those that need a look, and says so."""

import pytest

import priomon_sim as sim

NAMES = [f"m{number}" for number in range(8)]


@pytest.fixture(scope="module")
def run():
    calm = {name: {"model": "constant", "value": 5} for name in NAMES}
    wild = {name: {"model": "random-walk", "deviation": 30} for name in ("m1", "m5", "m6")}
    return sim.run(
        nodes=3,
        duration=10,
        metrics={name: {"enabled": False} for name in ("cpu", "memory", "network", "storage")}
        | {name: {"unit": "%", "bound": 1} for name in NAMES},
        workload={"kind": "synthetic"} | calm | wild,
        faults=[{"kind": "spike", "at": 5, "nodes": 1, "metric": "m7", "value": 5.1}],
        quiet=True,
    )


@pytest.mark.parametrize("plot", ["values", "error", "error_in_bounds", "published_over_time"])
def test_plot_has_the_least_accurate_metrics_and_those_with_spikes(run, plot):
    figure = run.plot(plot)
    svg = figure._repr_svg_()
    assert {name for name in NAMES if name in svg} - {"m7"} == {"m1", "m5", "m6"}
    assert "m7" in svg or plot == "error_in_bounds"  # which has no curve without an error
    assert "4 of 8 metrics: those with spikes, then the least accurate" in figure._chart.caption


def test_any_metric_can_be_named(run):
    figure = run.plot("values", metric="m0")
    assert "m0" in figure._repr_svg_() and " of 8 " not in figure._chart.caption
