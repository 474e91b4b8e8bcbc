"""Tests users' filters: their parameters, edits, and the plot of two measures."""

import json
import sys
from typing import Literal

import pytest

import priomon_sim as sim
from priomon import PriomonError
from priomon.plugins import Filter, Metric, parameter
from priomon_core.filter import load_filter
from priomon_lab.experiment.json_fields import from_json, to_json
from priomon_node.settings.metrics import read_metrics
from priomon_node.settings.values import RawValue
from priomon_results.sweep.trade_off import plot_trade_off
from tests.support import bare

SETTINGS = {"nodes": 3, "duration": "12 s"}


class Nth(Filter):
    n: int = sim.parameter(1, ge=1)
    delay: sim.Seconds = sim.parameter("1 s")
    count = 0

    def worth(self, position, held, now):
        self.count += 1
        return self.count % self.n == 0


def published_share(run, metric="cpu"):
    return run.published[metric] / (run.published[metric] + run.filtered[metric])


def test_metric_overrides_the_parameters_of_the_scenario():
    metrics = {"memory": {"filter_parameters": {"n": 1}}, "storage": {"filter": "none"}}
    run = sim.run(**SETTINGS, filter=Nth, filter_parameters={"n": 2}, metrics=metrics)
    shares = [published_share(run, name) for name in ("cpu", "memory", "storage")]
    assert shares == [pytest.approx(0.5, abs=0.1), 1, 1]


def read_agent_metric(**entry):
    def raw(value):
        if isinstance(value, dict):
            return RawValue({key: raw(each) for key, each in value.items()}, "agent.yaml:1")
        return RawValue(str(value), "agent.yaml:1")

    return read_metrics(raw({"cpu": entry}))[0]


def read_assigned_metric(**settings):
    metric = bare.load(**SETTINGS, **settings).enabled_metrics()[0]
    return from_json("metric", json.loads(json.dumps(to_json(metric))), Metric)


@pytest.mark.parametrize("read", [read_agent_metric, read_assigned_metric])
def test_agents_get_checked_parameters(read):
    name = f"{__name__}:Nth"
    bound = load_filter(read(filter=name, filter_parameters={"n": 3, "delay": "250 ms"}))
    assert (bound.n, bound.delay) == (3, 0.25)
    with pytest.raises(PriomonError, match=r"filter_parameters\.n: .* 1"):
        read(filter=name, filter_parameters={"n": 0})
    with pytest.raises(PriomonError, match="did you mean 'delay'"):
        read(filter=name, filter_parameters={"dealy": 1})
    with pytest.raises(PriomonError, match="declares no parameters"):
        read(filter="examples.steady:Steady", filter_parameters={"n": 1})


class Plain(Filter):
    step: int = parameter(1, ge=1)
    limit: float = parameter(2, gt=0, lt=10)
    label: str = parameter("")
    mode: Literal["up", "down"] = parameter("up")
    windows: list[int] = parameter([1])
    is_on = parameter(False)
    unrelated: NotImported  # noqa: F821


class Stricter(Plain):
    limit = 1


class BadDefault(Plain):
    step = 0


class WithUnit(Filter):
    delay: sim.Seconds = parameter("1 s")


@pytest.mark.parametrize("read", [read_agent_metric, read_assigned_metric])
def test_plain_parameters_mean_the_same_to_agents_and_simulations(read):
    given = {"step": 3, "limit": 4, "label": "1.10", "mode": "Down", "windows": [2], "is_on": True}
    bound = load_filter(read(filter=f"{__name__}:Plain", filter_parameters=given))
    assert {name: getattr(bound, name) for name in given} == given | {"mode": "down"}
    assert type(bound.limit) is float
    assert (Plain.limit, load_filter(read(filter=f"{__name__}:Stricter")).limit) == (2, 1)


@pytest.mark.parametrize("read", [read_agent_metric, read_assigned_metric])
@pytest.mark.parametrize(
    ("name", "given", "message"),
    [
        ("Plain", {"step": 0}, r"filter_parameters\.step: found 0, expected at least 1"),
        ("Plain", {"step": 2.5}, "expected a whole number"),
        ("Plain", {"limit": 10}, "expected less than 10"),
        ("Plain", {"limit": "nan"}, "number"),
        ("Plain", {"is_on": 2}, "expected true or false"),
        ("Plain", {"mode": "both"}, "expected 'up' or 'down'"),
        ("Plain", {"windows": [1.5]}, "expected a whole number"),
        ("Plain", {"limti": 1}, "did you mean 'limit'"),
        ("BadDefault", {}, r"BadDefault\.step: .* invalid"),
        ("WithUnit", {}, r"other types need sim\.parameter"),
    ],
)
def test_mistakes_in_plain_parameters_are_named(read, name, given, message):
    with pytest.raises(PriomonError, match=message):
        load_filter(read(filter=f"{__name__}:{name}", filter_parameters=given))


@pytest.mark.parametrize("edit", ["redefine", "assign"])
def test_edited_filter_is_the_one_that_runs(edit, monkeypatch):
    assert published_share(bare.run(**SETTINGS, filter=Nth)) == 1
    if edit == "assign":
        monkeypatch.setattr(Nth, "n", 99)
    else:
        monkeypatch.setattr(sys.modules[__name__], "Nth", type("Nth", (Nth,), {"n": 99}))
    assert published_share(bare.run(**SETTINGS, filter=Nth)) < 0.2


def test_sweep_of_a_parameter_plots_one_measure_against_another():
    sweep = bare.sweep(**SETTINGS, filter=Nth, grid={"filter_parameters.n": [2, 6, 1]}, seeds=2)
    table = sweep._results
    x, y = (
        [table.rows_of(name)[index] for index in (2, 0, 1)]  # in the order of n
        for name in ("bytes per node", "published")
    )
    assert y[0].median > y[1].median > y[2].median

    [panel] = plot_trade_off(table, "bytes per node", "published").panels
    line, across, upright, _ = panel.shapes
    assert [*line.x, *line.y] == [row.median for row in x + y]
    assert [*map(tuple, across.x), *map(tuple, upright.y)] == [row.interval for row in x + y]
    with pytest.raises(PriomonError, match="did you mean bytes per node"):
        sweep.plot("byte per node", "published")


class Coin(Filter):
    def worth(self, position, held, now):
        self.count_event("tosses")
        self.count_event("sum", self.random.random())
        return True


def test_filter_counts_events_and_draws_by_the_seed():
    runs = [
        sim.run(**SETTINGS, filter=Coin, seed=seed, measure={"after": "0 s"}) for seed in (1, 1, 2)
    ]
    first, again, other = (run.custom_measures["sum"]["total"] for run in runs)
    assert first == again != other
    assert runs[0].custom_measures["tosses"]["total"] == sum(runs[0].published.values())
