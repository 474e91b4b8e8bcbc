"""Tests that a live run keeps the outages and the loads that nobody ordered."""

import numpy as np
import pytest

from priomon_lab.orchestrator import following
from priomon_lab.orchestrator.machine_samples import MachineSamples, note_shared_host
from priomon_results.comparison.agreement import compare_groups
from priomon_results.measure.overload import is_overloaded
from priomon_results.plots.groups import group_by_scenario
from priomon_results.plots.values import plot_values
from priomon_results.store import Store
from tests.lab.orchestrator.virtual_run import Trouble, create_members, play_with_twin
from tests.support import bare

CLUSTER = {
    "nodes": 4,
    "duration": 26,
    "gossip": {"strategy": "scuttlebutt"},  # it follows the simulation with its seed
    "detection": {"detector": "swim", "suspicion": 3, "reconnect": "2 s"},
    "network": {"latency": "20 ms"},
    "workload": {"kind": "synthetic"},
    "measure": {"spread_every": "500 ms", "every": "1 s", "after": "2 s"},
}
NODE2 = bare.load(**CLUSTER).node_names().index("node2")


@pytest.fixture
def store(tmp_path):
    with Store(tmp_path / "runs.db") as opened:
        yield opened


def read_chart_title(store, runs):
    return plot_values(group_by_scenario([store.load(run.id) for run in runs])).title


@pytest.mark.essential
@pytest.mark.parametrize(("parts", "kind"), [("process", "pause"), ("gossip", "partition")])
def test_an_outage_that_ends_is_a_fault_of_the_run_and_of_its_simulation(store, parts, kind):
    troubles = [Trouble(NODE2, 4.4, 17.9, f"{parts} http")]
    runs = live, _ = play_with_twin(bare.load(**CLUSTER), store, troubles)
    for run in runs:
        [fault] = run.summary["fault_groups"]
        assert (fault["kind"], fault["who"]) == (kind, "node2")
        assert fault["at"] == pytest.approx(4.4, abs=0.5)
        assert fault["lasted_seconds"]["max"] == pytest.approx(13.5, abs=0.7)
        assert run.summary["detection"]["false_deaths"]["healthy"] == 0
    assert [each["kind"] for each in live.summary["outages"]] == [kind]
    assert not is_overloaded(live.summary["timers"]) and not live.summary["killed"]
    assert live.summary["examination"]["finding"] is None
    # A node that is cut off keeps running, although the orchestrator could not see that.
    measured, predicted = (store.rows(run.id, "sample")["live"].tolist() for run in runs)
    assert measured == predicted
    assert read_chart_title(store, runs).startswith("What node2 ")


def test_verdicts_of_peers_alone_remain_false_deaths(store):
    live, _ = play_with_twin(bare.load(**CLUSTER), store, [Trouble(NODE2, 4.4, 17.9, "gossip")])
    assert live.summary["faults"] == 0 < live.summary["detection"]["false_deaths"]["healthy"]


@pytest.mark.parametrize(("frozen", "faults"), [([NODE2], 1), (range(4), 0)])
def test_long_freeze_is_a_fault_without_any_verdict_unless_all_stand_still(store, frozen, faults):
    troubles = [Trouble(node, 4.4, 14.4, "process http") for node in frozen]
    scenario = bare.load(**CLUSTER | {"detection": {"detector": "none"}})
    live, twin = play_with_twin(scenario, store, troubles)
    assert live.summary["faults"] == twin.summary["faults"] == faults
    assert is_overloaded(live.summary["timers"]) == (not faults)
    assert live.summary["examination"]["finding"] is None
    assert "actions" not in " ".join(live.notes)


def test_other_late_timers_remain_an_overload(store):
    troubles = [Trouble(NODE2, *span, "process http") for span in [(2.5, 16), (21.5, 25)]]
    live, _ = play_with_twin(bare.load(**CLUSTER), store, troubles)
    assert live.summary["faults"] == 1
    assert live.summary["timers"]["longest_delay_seconds"] == pytest.approx(3.5, abs=0.01)


@pytest.mark.parametrize("until", [22, 28])  # the run ends at 26 s
@pytest.mark.parametrize("fault", [{"kind": "crash"}, {"kind": "partition", "lasts": 14}])
def test_losing_contact_during_a_planned_fault_changes_no_result(store, fault, until):
    scenario = bare.load(**CLUSTER, faults=[fault | {"at": 4.2, "nodes": "node2"}])
    usual, _ = play_with_twin(scenario, store)
    troubled, _ = play_with_twin(scenario, store, [Trouble(NODE2, 3, until, "http")])
    assert {**troubled.summary, "wall_seconds": 0} == {**usual.summary, "wall_seconds": 0}


@pytest.mark.parametrize(
    ("limit", "follow", "charted"),
    [(8, {}, "node6"), (7, {}, "node6"), (8, {"follow": "node1"}, "node1")],
)
def test_a_real_load_is_stored_charted_and_replayed_in_time(
    store, monkeypatch, limit, follow, charted
):
    monkeypatch.setattr(following, "MAX_NODES_TO_STORE_ALL", limit)
    changes = {
        "nodes": 8,
        "duration": 10,
        "workload": "none",
        "measure": CLUSTER["measure"] | follow,
    }
    scenario = bare.load(**CLUSTER | changes)
    loaded = scenario.node_names().index("node6")

    def measure(node, seconds):
        return [95 if node == loaded and seconds > 7 else 10, 20, 1000, 30]

    runs = play_with_twin(scenario, store, [Trouble(loaded, 1, 5, "process")], measure)
    assert read_chart_title(store, runs).startswith(f"What {charted} ")
    sql = "SELECT name, t, value FROM node_values WHERE run = ? AND metric = 'cpu' AND stage = ?"
    for run in runs:
        rows = store.query(sql, run.id, "published")
        assert (len({name for name, _, _ in rows}) == 8) == (limit == 8)
        assert [(t, value) for name, t, value in rows if name == "node6"][1:] == [
            (pytest.approx(7.5, abs=1), 95)
        ]
        assert not any("built-in models" in note for note in run.notes)


@pytest.mark.parametrize("interval", [80, 99, 100, 125])
def test_samples_stay_near_their_times_on_any_clock(interval):
    samples = MachineSamples(1, 100)
    for now in range(0, 20_000, interval):
        samples.add([now])
        samples.place_latest(now)
    taken_at = samples.to_series(30_000)[:, 0]
    assert np.abs(taken_at[:200] - np.arange(200) * 100).max() <= 150
    assert taken_at[300] == now


@pytest.mark.parametrize(
    ("hosts", "is_noted"),
    [("aa", True), ("ab", False), (["a", None], False), ([None, None], False)],
)
def test_a_note_says_when_all_agents_measure_one_host(hosts, is_noted):
    members = [
        member._replace(greeting=member.greeting._replace(measured_host=host))
        for member, host in zip(create_members(2), hosts, strict=True)
    ]
    assert ("AGENT_CPUS=1" in (note_shared_host(members) or "")) == is_noted


def test_the_strict_verdict_sees_packet_loss_that_the_model_lacks(store):
    scenario = bare.load(
        **CLUSTER | {"duration": 10}, faults=[{"kind": "crash", "at": 6, "nodes": "node1"}]
    )
    for troubles in ([], [Trouble(NODE2, 3, 6, "gossip")]):
        live, twin = play_with_twin(scenario, store, troubles)
        rows = {row.measure.name: row for row in compare_groups([twin], [live], strict=True)}
        assert rows["datagrams received"].inside == (not troubles)
        assert twin.summary["received_share"] == pytest.approx(1 - twin.summary["loss"], abs=0.02)
