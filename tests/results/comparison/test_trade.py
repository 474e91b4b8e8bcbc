"""Tests what a comparison calls better, worse or chance."""

import json
from copy import deepcopy
from dataclasses import asdict, replace
from random import Random

import pytest

import priomon_sim as sim
from priomon_lab.orchestrator.archive import Results
from priomon_lab.orchestrator.records import Record, describe_latest, read_record
from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.changes import SettingChange
from priomon_results.comparison.runs import Comparison
from priomon_results.comparison.trade import weigh_change
from priomon_results.measure.headlines import read_figures
from tests.support import bare

TRAFFIC = "bytes_per_node_per_second"
ACCURACY = "truth.metrics.cpu.accuracy"
REACTION = "truth.metrics.cpu.reaction_seconds.p50"
DETECTION = "detection.seconds.t99.p50"


@pytest.fixture(scope="module")
def result():
    """Simulate Compose's scenario with a delayed storage, whose changes are mostly missed."""
    scenario = sim.load("scenarios/live-alarms.yaml").dump()
    scenario["metrics"]["storage"] |= {"filter": "weighted", "bound": 1}
    scenario["workload"]["storage"] = {"model": "random-walk", "deviation": 0.7}
    return bare.run(**scenario, quiet=True)


@pytest.fixture
def vary(result):
    """Return a function that copies a run with other values at some paths of its summary."""

    def copy(values, **fields):
        run = deepcopy(result._rows.run)
        for path, value in values.items():
            *parents, key = path.split(".")
            place = run.summary
            for parent in parents:
                place = place[parent]
            place[key] = value
        return replace(run, **fields)

    return copy


def effects(trade):
    return {row.headline.label: row.effect for row in trade.rows}


def test_brief_trade_has_no_factor_that_could_pass_for_the_filters(result):
    runs = [result._rows.run]
    full, brief = (
        {row.headline.label for row in weigh_change(runs, runs, is_brief).rows}
        for is_brief in (False, True)
    )
    assert full - brief == {"saving vs. JSON", "samples per published value"}


def test_sql_view_has_the_same_headlines(result):
    table = result.table("headlines")
    figures = read_figures([result.summary])
    expected = {headline.label: figure.median for headline, figure in figures.items()}
    expected["bandwidth saving"] = expected.pop("saving vs. JSON")  # queries keep working
    expected["filter's saving"] = expected.pop("samples per published value")
    assert dict(zip(table["measure"], table["value"], strict=True)) == pytest.approx(expected)
    missed = dict(zip(table["measure"], table["missed_percent"], strict=True))
    assert missed["storage: reaction time"] > 25
    for headline, figure in figures.items():
        if headline.kind == "reaction time":
            assert missed[headline.label] == pytest.approx(100 * figure.missed)


@pytest.mark.parametrize(
    ("path", "before", "after", "label", "effect"),
    [
        (TRAFFIC, [100], [60], "traffic", "better"),
        (TRAFFIC, [100], [60], "saving vs. JSON", "better"),
        (TRAFFIC, [100], [60], "cpu: accuracy", "same"),
        (TRAFFIC, [100], [110], "traffic", "may be chance"),
        (TRAFFIC, [99, 100, 101], [109, 110, 111], "traffic", "worse"),
        (TRAFFIC, [20, 100, 300], [30, 200, 310], "traffic", "may be chance"),
        (ACCURACY, [0.9], [0.4], "cpu: accuracy", "worse"),
        (ACCURACY, [0.9], [0.85], "cpu: accuracy", "may be chance"),
        (REACTION, [0.3], [5], "cpu: reaction time", "worse"),
        (REACTION, [0.3], [None], "cpu: reaction time", "worse"),
        ("truth.metrics.cpu.missed", [0], [40], "cpu: reaction time", "worse"),
        (DETECTION, [None], [5], "detection time", "better"),
    ],
)
def test_effect_of_a_difference(vary, path, before, after, label, effect):
    groups = ([vary({path: value}) for value in values] for values in (before, after))
    assert effects(weigh_change(*groups))[label] == effect


@pytest.mark.parametrize(("seed", "effect"), [(1, "worse"), (2, "may be chance")])
def test_traffic_varies_more_with_another_workload(vary, seed, effect):
    trade = weigh_change([vary({TRAFFIC: 100})], [vary({TRAFFIC: 120}, seed=seed)])
    assert effects(trade)["traffic"] == effect


def test_wider_bound_is_not_called_more_accurate(vary):
    before = vary({ACCURACY: 0.6, "truth.metrics.cpu.error.mean": 2})
    after = vary({ACCURACY: 1.0, "truth.metrics.cpu.error.mean": 7})
    after.parameters["metrics"]["cpu"]["bound"] = 20
    trade = weigh_change([before], [after])
    assert effects(trade)["cpu: accuracy"] == "not comparable"
    assert effects(trade)["memory: accuracy"] == "same"
    assert trade.labels("worse") == ["cpu: mean error"]
    assert trade.rows[-1].cells()[1:4] == ["2 points", "7 points", "3.5x"]
    assert "memory: mean error" not in effects(trade)


def set_setting(run, path, value):
    *parents, key = path.split(".")
    place = run.parameters
    for parent in parents:
        place = place[parent]
    place[key] = value
    return run


@pytest.mark.essential
@pytest.mark.parametrize(
    ("setting", "labels"),
    [
        ("measure.deadline", {"delivery rate"}),
        ("measure.alarm_within", {"alarm accuracy"}),
        ("metrics.cpu.alarm", {"alarm accuracy", "alarm reaction time"}),
        ("gossip.period", {"saving vs. JSON"}),
        ("metrics.cpu.floor", {"cpu: accuracy", "cpu: reaction time"}),
        ("gossip.fanout", set()),
    ],
)
def test_setting_that_defines_a_measure_makes_it_not_comparable(vary, setting, labels):
    after = set_setting(vary({"delivery.rate": 1.0}), setting, "30 s")
    found = effects(weigh_change([vary({"delivery.rate": 0.5})], [after]))
    assert {label for label, effect in found.items() if effect == "not comparable"} == labels


@pytest.mark.parametrize(("first_seed", "effect"), [(1, "better"), (11, "may be chance")])
def test_equal_seeds_are_paired(vary, first_seed, effect):
    traffic = [100, 300, 200, 500]
    before = [vary({TRAFFIC: value}, seed=seed) for seed, value in enumerate(traffic, 1)]
    after = [vary({TRAFFIC: 0.9 * v + 1}, seed=seed) for seed, v in enumerate(traffic, first_seed)]
    assert effects(weigh_change(before, after[::-1]))["traffic"] == effect


@pytest.mark.parametrize(
    ("before", "after", "title"),
    [
        ({"code_version": "0.6.0"}, {"code_version": "0.7.0"}, "PrioMon from 0.6.0 to 0.7.0"),
        ({"inputs": {"a.csv": "1"}}, {"inputs": {"a.csv": "2"}}, "the content of a.csv"),
        ({"inputs": {"my:Filter": "1"}}, {"inputs": {"my:Filter": "2"}}, "the code of my:Filter"),
        ({}, {"mode": "live"}, "the mode from sim to live"),
    ],
)
def test_everything_that_differs_is_named_beside_a_setting(vary, before, after, title):
    trade = weigh_change([vary({}, **before)], [set_setting(vary({}, **after), "gossip.fanout", 9)])
    assert trade.section().title.endswith(f"to 9; {title}")
    assert "may be due to any of these" in trade.notes[0]


def test_hash_that_an_older_run_lacks_is_unknown_and_not_changed(vary):
    old = set_setting(vary({}, code_version="0.6.0", inputs={}), "measured", "a.json")
    new = set_setting(vary({}, inputs={"a.json": "2"}), "measured", "a.json")
    del old.parameters["measure"]["custom_after"]
    new.parameters["metrics"]["gpu"] = {"unit": "%"}
    trade = weigh_change([old], [new])
    assert [change[0] for change in trade.changes] == ["metrics.gpu.unit", "release"]
    assert trade.causes.unknown == ["measure.custom_after", "a.json"]


def test_setting_that_dumps_omit_by_default_is_a_change_within_a_release(vary):
    after = set_setting(vary({}, code_version="0.8.0+b"), "workload.random_window", True)
    [change] = weigh_change([vary({}, code_version="0.8.0+a")], [after]).causes.settings
    assert change == ("workload.random_window", None, True)


def test_warnings_of_the_runs_reach_their_comparison(vary):
    trade = weigh_change([vary({"settled": None})], [vary({"settled": False})])
    assert "In the run after the change, there was too little time" in " ".join(trade.notes)


def test_changed_faults_are_named():
    crash, spike = {"kind": "crash", "at": "4 s"}, {"kind": "spike", "at": "6512345678 ns"}
    for after, text in [
        ([spike], "added spike at 6.5 s; removed crash at 4 s"),
        ([crash | {"nodes": 2}], "edited crash at 4 s"),
    ]:
        assert str(SettingChange("faults", [crash], after)) == f"faults ({text})"


def test_planned_return_is_no_added_restart():
    crash, spike = {"kind": "crash", "at": "1 min"}, {"kind": "spike", "at": "6 s"}
    planned = [crash | {"back_after": "1500 ms"}]
    acted = [spike, crash | {"back_after": "none"}, {"kind": "restart", "at": "61500 ms"}]
    assert str(SettingChange("faults", planned, acted)) == "faults (added spike at 6 s)"
    assert str(SettingChange("faults", acted, planned)) == "faults (removed spike at 6 s)"
    assert str(SettingChange("faults", planned, acted[1:])) == "faults (edited crash at 60 s)"


def test_inconclusive_live_run_is_no_baseline(vary, tmp_path):
    late = {"late_share": 0.5, "longest_delay_seconds": 1, "late_after_seconds": 0.02}
    summaries = [{TRAFFIC: 100}, {TRAFFIC: 900, "timers": late}, {TRAFFIC: 200}]
    runs = [vary(each, mode="live", id=n, started=str(n)) for n, each in enumerate(summaries, 1)]
    assert set(effects(weigh_change(runs[1:2], runs[2:])).values()) == {"not comparable"}
    stopped = vary({TRAFFIC: 900}, mode="live", id=9, started="2.5")  # before its report
    records = [Record(run.id, [run], "agrees", "") for run in runs]
    latest, unfinished, *_ = Results(
        "site", [*runs, stopped], frozenset(), None, records
    ).live_runs()
    assert (unfinished.status, unfinished.trade) == ("unfinished", None)
    assert effects(latest.trade)["traffic"] == "worse"
    for run in runs:
        path = tmp_path / f"runs/{run.id}/run.json"
        path.parent.mkdir(parents=True)
        path.write_text(json.dumps(asdict(Record(run.id, [run], "agrees", ""))))
    skipped, _, worse, parts = describe_latest(tmp_path)["effects"]
    assert "Run 2 was inconclusive" in skipped and "traffic" in worse
    assert parts.startswith("Traffic changed by")


def test_run_of_an_earlier_release_is_compared_against_the_samples(vary):
    trade = weigh_change([vary({"truth": {}})], [vary({})])
    assert set(effects(trade).values()) == {"same"}
    assert "against the samples" in trade.notes[0]


def judge(vary, simulated, live, strict):
    groups = [vary(simulated)] * 2, [vary(live, mode="live")]
    return Comparison(("a", "b"), ("", ""), groups, compare_groups(*groups, strict), (), strict)


@pytest.mark.parametrize(
    ("path", "label"),
    [(ACCURACY, "cpu: accuracy"), (REACTION, "cpu: reaction time"), (DETECTION, "detection time")],
)
def test_broken_promise_is_always_named_but_fails_only_a_strict_verdict(vary, path, label):
    for strict in (False, True):
        comparison = judge(vary, {path: 0.4}, {path: 0.8}, strict)
        assert comparison.verdict.endswith(label)
        assert comparison.inside is not strict


def test_detection_of_a_killed_agent_is_not_judged(vary):
    assert judge(vary, {DETECTION: 5.7}, {DETECTION: 1.9, "killed": ["node1"]}, True).inside


@pytest.mark.parametrize(
    ("latency", "delay", "passes"), [(0.045, 0.025, True), (0.03, 0.002, False)]
)
def test_strict_verdict_allows_the_measured_processing_delay(vary, latency, delay, passes):
    path = "delivery.by_priority.critical.p50"
    runs = {path: 0.018}, {path: latency, "processing_seconds": delay}
    assert judge(vary, *runs, strict=True).inside is passes
    assert judge(vary, *runs, strict=False).inside  # it allows at least 15 ms


@pytest.mark.essential
def test_concluding_sentences_rarely_take_noise_for_a_difference(vary):
    base, random = vary({}), Random(1)

    def draw(seed, traffic):
        def add_noise(value, path):
            """Seed each value by its path, so that a new key leaves the others as they are."""
            if isinstance(value, dict):
                return {key: add_noise(inner, f"{path}.{key}") for key, inner in value.items()}
            return value * Random(path).gauss(0.9, 0.02) if isinstance(value, float) else value

        summary = add_noise(base.summary, seed)
        summary[TRAFFIC] *= traffic
        return replace(base, seed=seed, summary=summary)

    runs = [draw(seed, 1) for seed in range(100)]
    groups = (random.sample(runs, 12) for _ in range(100))
    trades = [weigh_change(each[:6], each[6:]) for each in groups]
    assert sum(bool({"better", "worse"} & {*effects(each).values()}) for each in trades) > 25
    assert sum(" ".join(each.sentences()).count("nothing") < 2 for each in trades) < 10
    cheaper = [draw(seed, 0.9) for seed in range(100, 106)]
    assert "traffic" in weigh_change(runs[:6], cheaper).sentences()[0]


def test_agreement_times_after_different_events_are_not_comparable(vary):
    crash = vary({"agreement.seconds": 9})
    [group] = crash.summary["fault_groups"]
    restart = {"agreement.since": group["at"] + 5, "fault_groups": [group | {"ended": 1}]}
    for changes, effect in (({}, "better"), (restart, "not comparable")):
        after = vary({"agreement.seconds": 1} | changes)
        assert effects(weigh_change([crash], [after]))["agreement time"] == effect


def test_faults_of_any_seed_count_as_a_change(vary):
    plain, acted = vary({}), vary({}, seed=2)
    acted.parameters["faults"].append({"kind": "restart", "at": "30 s"})
    [change] = weigh_change([plain], [plain, acted]).changes
    assert str(change) == "faults (added restart at 30 s)"


def test_undecided_record_of_0_14_is_no_agreement(vary, tmp_path):
    verdict = "over the tolerance, but not statistically significant: traffic"
    path = tmp_path / "run.json"
    path.write_text(json.dumps(asdict(Record(1, [vary({})], "agrees", verdict))))
    assert read_record(path).outcome == "inconclusive"
