"""Tests that a measure's single declaration gives it one value in every view."""

import math
import re
from dataclasses import replace

import pytest
import yaml
from click.testing import CliRunner

import priomon_sim as sim
from priomon_results.comparison.corrections import CORRECTIONS
from priomon_results.comparison.trade import weigh_change
from priomon_results.formatting import format_factor
from priomon_results.measure import catalog
from priomon_results.measure.catalog import find_built_in
from priomon_results.measure.entry import (
    CatalogEntry,
    Goal,
    HeadlineRule,
    Missing,
    format_value,
    value_or_none,
)
from priomon_results.measure.headlines import list_headlines
from priomon_results.measure.names import SQL_LABELS, measure_identifier
from priomon_results.overview.groups import describe_worst_lags, name_straggler
from priomon_results.overview.tables import overview_rows
from priomon_sim.cli.main import main
from priomon_sim.sweeps.goals import available_measures, find_measure, parse_goals
from tests.support.comparisons import compare_summaries
from tests.support.reference import random_scenario

pytestmark = pytest.mark.essential

SMALL = {"nodes": 4, "duration": 12, "defaults": "agent"}
BUDGET = {"data": {"budget": "200 MB/month", "nodes": 1}}
CUT = {"kind": "partition", "at": 3, "lasts": 2, "nodes": 1}
FEATURES = [
    BUDGET | {"gossip": {"strategy": "tree"}, "detection": {"detector": "swim"}},
    {"queries": {"rate": 2, "level": "majority"}},
    {"network": {"bandwidth": "8 kbit/s"}},
    {"network": {"loss": "100%"}},
]


def run(**settings):
    return sim.run(quiet=True, **settings)


def read_sweep(sweep, number=1):
    query = "SELECT measure, median FROM point_table WHERE number = ?"
    return dict(sweep.db.execute(query, [number]))


@pytest.mark.parametrize("seed", range(4))
def test_every_measure_has_one_value_in_all_views(seed):
    settings = random_scenario(seed) | FEATURES[seed % len(FEATURES)]
    result = run(**settings)
    summary = result.summary
    swept = read_sweep(sim.sweep(**settings, grid={"nodes": [5]}, seeds=1, quiet=True))
    goals = available_measures(sim.load(**settings))
    compared = {row.measure.label: row.a.median for row in compare_summaries([summary], [summary])}
    for name, value in swept.items():
        goal = find_measure(measure_identifier(name), goals)
        assert goal.read_all([summary]) == [value], name
        if not name.endswith(": error p99"):
            assert compared[goal.label] == (math.inf if value is None else value), name
    assert "cpu: error p99 in bounds" in compared and "cpu: error p99" not in compared

    rows = [*result.db.execute("SELECT * FROM headlines")]
    viewed = {row[1]: row[3] for row in rows}
    printed = {row.name.lower(): row.value for row in overview_rows(result._rows.run)}
    for headline in list_headlines([summary]):
        value = swept.get(headline.name)
        if value is not None:
            value *= 100 if headline.name == "query success" else 1
            rule = headline.rule
            if not (rule.metric or rule.is_alarm or rule.is_in_sentence or rule.is_secondary):
                assert printed[headline.label] == headline.format(value)
        assert viewed.pop(SQL_LABELS.get(headline.name, headline.label)) == value
    assert not viewed

    # Without the stored rows, the view reads the summary with the SQL of 0.10.0.
    result.db.execute("DELETE FROM headline")
    old = [*result.db.execute("SELECT * FROM headlines")]
    assert [row for row in rows if row[1] in {each[1] for each in old}] == old


JOIN = {"kind": "join", "at": 6, "nodes": "node3"}
SPIKE = {
    "kind": "spike",
    "exact": False,
    "at": 8,
    "lasts": 3,
    "nodes": "node1",
    "metric": "cpu",
    "value": 98,
}
BLIP = SPIKE | {"at": 5, "lasts": "1 ms", "nodes": "node2", "exact": True}
EVENTS = {"joined": "Join time", "rose": "Spike time", "crashed": "Crash detected by all"}
LOSSY = {"network": {"loss": "10%", "latency": "30 ms"}, "duration": 20}


@pytest.mark.parametrize(
    ("settings", "count"),
    [
        (LOSSY | {"faults": [JOIN, SPIKE]}, 9),
        (BUDGET | {"filter": "none", "queries": {"rate": 2}}, 7),
        ({"faults": [{"kind": "crash", "at": 6, "nodes": 1}], "duration": 25}, 10),
    ],
)
def test_every_figure_that_a_summary_leads_with_is_in_its_sweep_and_can_be_a_goal(
    tmp_path, monkeypatch, settings, count
):
    monkeypatch.setattr("priomon_sim.experiments.run_all.write_outputs", lambda *_: tmp_path)
    settings = SMALL | settings
    (tmp_path / "it.yaml").write_text(yaml.safe_dump(settings))
    words = [str(tmp_path / "it.yaml"), "-o", str(tmp_path)]
    lead, table, *_ = CliRunner().invoke(main, words, catch_exceptions=False).stdout.split("\n\n")
    printed = dict(re.split(r"\s{3,}", line)[:2] for line in table.splitlines())
    for sentence in re.split(r"\. ", " ".join(lead.split())):
        if times := re.findall(r"within ([\d.]+) s", sentence):
            (label,) = (label for verb, label in EVENTS.items() if verb in sentence)
            printed[label] = f"{max(times, key=float)} s"
    assert len(printed) == count
    printed.pop("Traffic cut", None)  # it takes two runs

    swept = read_sweep(sim.sweep(**settings, grid={"nodes": [4]}, seeds=1, quiet=True))
    goals = available_measures(sim.load(**settings))
    for label, text in printed.items():
        measure = find_measure(label, goals)
        value, unit = swept[measure.name], measure.for_display().unit
        assert parse_goals([str(Goal(measure, "<=", value))], goals)[0].limit == pytest.approx(
            value
        )
        value *= 1 if unit == measure.unit else 100
        assert text == (format_factor(value) if unit == "times" else format_value(value, unit))


def test_lag_of_the_node_that_a_summary_names_is_in_its_sweep_and_can_be_a_goal():
    slow = [{"from": "*", "to": "node2", "latency": "4 s"}]
    settings = SMALL | {"network": {"links": slow}, "start": "known", "duration": 30}
    summary = run(**settings).summary
    assert name_straggler(summary)[0].startswith("node2 is furthest behind")
    swept = read_sweep(sim.sweep(**settings, grid={"nodes": [4]}, seeds=1, quiet=True))
    goals = available_measures(sim.load(**settings))
    for role, sentence in describe_worst_lags(summary).items():
        measure = find_measure(f"lag_as_{role}_max", goals)
        about_the_node, _ = sentence.split("others")
        assert f" {format_value(swept[measure.name], 's')}" in about_the_node


@pytest.mark.parametrize(
    ("name", "settings", "reason"),
    [
        ("spike time", {"faults": [BLIP]}, Missing.NEVER),
        ("spike time", {"faults": [BLIP, SPIKE]}, Missing.NEVER),  # the other one does not hide it
        ("spike time", {"faults": [SPIKE | {"at": 11.9999}]}, Missing.NOT_YET),
        ("spike time", {"faults": [BLIP, SPIKE | {"at": 11.9999}]}, Missing.NEVER),
        ("join time", {"faults": [JOIN | {"at": 11.9999}]}, Missing.NOT_YET),
        (
            "join time",
            {"faults": [JOIN], "network": {"loss": "100%"}, "duration": 30},
            Missing.NEVER,
        ),
    ],
)
def test_event_that_did_not_get_through_has_no_time(name, settings, reason):
    settings = SMALL | settings
    query = "SELECT value, missing FROM headline WHERE measure = ?"
    assert [*run(**settings).db.execute(query, [name])] == [(None, reason)]
    assert catalog.find_built_in(name).reading(run(**SMALL).summary) is Missing.NOTHING_TO_TIME


def test_spike_within_the_bound_has_nothing_to_time():
    groups = [{"outcomes": {"unchanged": 1}, "seconds": None}]
    measure = catalog.find_built_in("spike time")
    assert measure.reading({"spike_groups": groups}) is Missing.NOTHING_TO_TIME
    groups.append({"outcomes": {"known": 2, "overridden": 1}, "seconds": 0.0})
    assert measure.reading({"spike_groups": groups}) == 0
    assert measure.reading({}) is Missing.NOT_STORED  # as before 0.10.0


def test_reader_says_why_a_value_is_missing():
    def read(name, **settings):
        result = run(**SMALL, **settings)
        measure = catalog.find_built_in(name)
        reading = measure.reading(result.summary)
        stored = result.db.execute("SELECT measure, value, missing FROM headline")
        assert (measure.label, value_or_none(reading), reading) in stored
        return reading

    crash = {"kind": "crash", "at": 11.5, "nodes": 1}
    reboot = crash | {"at": 5, "back_after": 0.1}
    assert read("convergence time", network={"loss": "100%"}) is Missing.NEVER
    assert read("99 % hold it dead", faults=[crash]) is Missing.NOT_YET
    assert read("99 % hold it dead", faults=[reboot]) is Missing.NOTHING_TO_TIME


def test_new_headline_needs_only_its_entry(monkeypatch):
    entry = CatalogEntry("events", "effort", "", "Events.", headline=HeadlineRule(11, "in all"))
    monkeypatch.setattr(catalog, "COMMON_ENTRIES", (*catalog.COMMON_ENTRIES, entry))
    monkeypatch.setattr(catalog, "_create_entries", catalog._create_entries.__wrapped__)  # no cache
    result = run(**SMALL)
    new = result._rows.run
    assert ("Effort", "in all") in [row[::2] for row in overview_rows(new)]
    assert ("effort", result.events) in result.db.execute("SELECT measure, value FROM headlines")
    assert "effort" in available_measures(sim.load(**SMALL))

    old = replace(new, summary={key: new.summary[key] for key in new.summary.keys() - {"events"}})
    rows = {row.measure.name: row for row in compare_summaries([old.summary], [new.summary])}
    assert rows["effort"].cells()[1] == "not stored"
    assert "Effort" not in [row.name for row in overview_rows(old)]


class CountsOwnDeaths(sim.Protocol):
    def begin(self, peers):
        if self.cluster_size == 4 and not self.stable_storage:
            self.stable_storage["counted"] = True
            self.count_event("cut-off deaths", 0.5, "souls")


def test_custom_measure_keeps_its_name_in_runs_that_do_not_record_it(tmp_path):
    settings = {"nodes": 3, "duration": 30, "start": "known", "detection": {"detector": "swim"}}
    settings |= {"faults": [CUT | {"lasts": 25}], "seeds": 1, "folder": tmp_path, "quiet": True}
    sim.sweep(gossip={"strategy": CountsOwnDeaths}, grid={"nodes": [5, 4, 3]}, **settings)
    database = sim.sweep(grid={"nodes": [3]}, **settings).db
    query = "SELECT median, unit FROM point_table WHERE measure LIKE 'cut-off deaths%'"
    custom, built_in = [(0, "souls"), (2, "souls"), (0, "souls")], [(1, ""), (1, "")]
    assert [*database.execute(query)] == custom + built_in


def test_comparison_with_an_older_run_names_the_corrections_that_affect_it():
    new = run(**SMALL, **BUDGET)._rows.run
    old = replace(new, code_version="0.9.0+abc")
    for pair, count in [((old, new), 1), ((new, old), 1), ((old, old), 0), ((new, new), 0)]:
        trade = weigh_change(*([each] for each in pair))
        assert sum(note.startswith("Before 0.11.0") for note in trade.notes) == count
        assert sum(note.startswith("Before 0.12.0") for note in trade.notes) == count
        for row in trade.rows:
            is_corrected = row.headline.metric or row.headline.name == "data budget used max"
            assert (row.effect == "not comparable") == bool(count and is_corrected)


@pytest.mark.parametrize(("back_after", "is_corrected"), [(6, True), (25, False), ("none", False)])
def test_detection_time_of_an_older_run_is_not_compared_after_an_early_restart(
    back_after, is_corrected
):
    crash = {"kind": "crash", "at": 5, "nodes": 1, "back_after": back_after}
    new = run(nodes=10, duration=35, faults=[crash], detection={"detector": "swim"})._rows.run
    trade = weigh_change([replace(new, code_version="0.13.0")], [new])
    assert any("seconds_to_all" in note for note in trade.notes) == is_corrected
    effects = {row.headline.label: row.effect for row in trade.rows}
    assert effects["detection time"] == ("not comparable" if is_corrected else "same")


def test_corrections_name_measures_of_the_catalog():
    for name in {name for correction in CORRECTIONS for name in correction.incomparable}:
        assert find_built_in(name) or find_built_in(f"cpu: {name}"), name


@pytest.mark.parametrize(
    ("name", "texts"),
    [
        ("saving over the prototype", ["bandwidth_saving", "bandwidth saving", "saving vs. JSON"]),
        ("filter saving", ["filter_saving", "filter's saving", "samples_per_published_value"]),
    ],
)
def test_goal_accepts_the_former_and_the_current_label(name, texts):
    goals = available_measures(sim.load(**SMALL))
    assert {find_measure(text, goals).name for text in texts} == {name}


@pytest.fixture
def call(tmp_path, monkeypatch):
    monkeypatch.setattr("priomon_results.plots.render._save_with_matplotlib", lambda *_, **__: None)

    def invoke(command, settings, *options):
        (tmp_path / "it.yaml").write_text(yaml.safe_dump(SMALL | settings))
        words = [command, str(tmp_path / "it.yaml"), "-o", str(tmp_path), "--on", "serial"]
        return CliRunner().invoke(main, [*words, *options], catch_exceptions=False)

    return invoke


# Of the seeds 1 to 3, only the first has an alarm.
ONE_ALARM = {"nodes": 6, "duration": 40, "start": "known", "metrics": {"cpu": {"alarm": 60}}}


@pytest.mark.parametrize(
    ("settings", "goal", "seeds", "exit_code"),
    [
        (BUDGET, "data_budget_used_max <= 10000%", "1..1", 0),
        (BUDGET, "data_budget_used_max <= 0.001%", "1..1", 3),
        ({}, "data_budget_used_max <= 100%", "1..1", 2),
        (ONE_ALARM, "alarm_reaction_time <= 30 s", "1..2", 0),
        (ONE_ALARM, "alarm_reaction_time <= 1 ms", "1..2", 3),
        (ONE_ALARM, "alarm_reaction_time <= 30 s", "2..2", 3),
    ],
)
def test_goal_is_judged_by_the_seeds_that_measured_it(call, settings, goal, seeds, exit_code):
    result = call("tune", settings, "--goal", goal, "--trials", "1", "--seeds", seeds)
    assert result.exit_code == exit_code, result.output


def test_goal_of_a_sweep_can_name_a_measure_that_only_its_points_have():
    sweep = {"goal": "data_budget_used_max <= 90%, saving >= 1 times", "baseline": {"data": "none"}}
    result = sim.sweep(**SMALL, sweep=sweep, grid={"data": ["50 GB/month"]}, seeds=1, quiet=True)
    assert {"data budget used max", "saving"} <= read_sweep(result).keys()
