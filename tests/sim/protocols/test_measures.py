"""The library's measures under faults, late messages and different probes."""

import pytest

import priomon_sim as sim
from priomon_sim.protocols import Flood, GossipSub, HyParView, Plumtree, Pull, Push, PushPull
from tests.support.library_runs import run

RING = {"nodes": 10, "topology": {"kind": "ring"}}


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("protocol", [Flood, Plumtree, GossipSub, HyParView])
def test_broadcast_results_do_not_depend_on_the_probes(protocol, seed):
    faults = [
        {"kind": "churn", "steady": False, "at": 0, "lifetime": 8, "down": 1, "leave": "50%"},
        {"kind": "partition", "at": 7, "lasts": 4, "nodes": "30%"},
        {"kind": "pause", "at": 9, "lasts": 3, "nodes": "30%"},
        {"kind": "crash", "at": 14, "nodes": 2},
    ]

    def measure(every):
        probes = {"every": every, "custom_after": 6}
        settings = {"nodes": 12, "duration": 16, "seed": seed, "faults": faults, "measure": probes}
        result = run(protocol, {"sources": 4, "within": 2}, **settings)
        return {name: each | {"last": None} for name, each in result.custom_measures.items()}

    measures = measure(0.7)
    assert measures == measure(1) == measure(16)
    assert measures["reliability"]["min"] < 100
    assert measures["reliability"]["count"] + measures["unjudged messages"]["total"] == 10


@pytest.mark.parametrize(("crash_at", "reliability"), [(9.9, 100), (10.1, 90)])
def test_node_counts_if_it_is_up_at_the_deadline(crash_at, reliability):
    faults = [
        {"kind": "partition", "at": 0, "nodes": "node5"},
        {"kind": "crash", "at": crash_at, "nodes": "node5"},
    ]
    result = run(Flood, duration=10.5, faults=faults, measure={"every": 10.5}, **RING)
    assert result.custom_measures["reliability"]["mean"] == reliability


def test_node_does_not_count_for_a_message_from_before_its_restart():
    crash = {"kind": "crash", "at": 4, "back_after": 2, "nodes": "node5"}
    result = run(Flood, duration=10.5, faults=[crash], **RING)
    assert result.custom_measures["reliability"]["mean"] == 100


def test_duplicates_include_those_after_the_deadline():
    measures = run(Flood, {"within": "15 ms"}, nodes=6, duration=7.5).custom_measures
    assert measures["reliability"]["mean"] == 100
    assert measures["relative redundancy"]["mean"] == 0
    assert measures["duplicates per delivery"]["mean"] == 4


def test_message_that_the_end_of_the_run_cuts_off_does_not_lower_the_duplicates():
    measures = run(Flood, {"within": "15 ms"}, duration=6.041, **RING).custom_measures
    assert measures["duplicates per delivery"]["mean"] == 2 / 9
    assert measures["unfinished messages"]["total"] == 1


def test_messages_of_a_paused_source_and_of_the_last_seconds_are_unjudged():
    pause = {"kind": "pause", "at": 5.5, "lasts": 4, "nodes": "node0"}
    measures = run(Flood, {"within": 1}, duration=11.5, faults=[pause], **RING).custom_measures
    assert measures["reliability"]["count"] == len([5, 9, 10])
    assert measures["unjudged messages"]["total"] == len([6, 7, 8, 11])


def test_warmup_leaves_out_a_broadcast_that_is_judged_after_it():
    result = run(Plumtree, nodes=6, duration=12, measure={"custom_after": 6})
    duplicates = result.custom_measures["duplicates per delivery"]
    assert (duplicates["count"], duplicates["max"]) == (2, 0)


def test_sweep_table_shows_the_reliability_of_all_broadcasts():
    sweep = sim.sweep(
        nodes=4,
        duration=9,
        gossip={"strategy": Flood, "parameters": {"within": 1}},
        faults=[{"kind": "partition", "at": 4.5, "lasts": 2, "nodes": "50%"}],
        measure={"custom_after": 1},
        grid={"nodes": [4]},
        seeds=1,
        quiet=True,
    )
    table = sweep._repr_html_()
    assert ">75<" in table and "duplicates per delivery mean" in table
    assert "reliability last" not in table and "relative redundancy" not in table


@pytest.mark.parametrize("protocol", [Push, Pull, PushPull])
def test_rumour_is_complete_when_the_last_uninformed_node_crashes(protocol):
    faults = [
        {"kind": "partition", "at": 0, "nodes": "node07"},
        {"kind": "crash", "at": 15, "nodes": "node07"},
    ]
    result = run(protocol, nodes=20, duration=20, faults=faults, measure={"every": 20})
    assert result.custom_measures["informed"]["last"] == 100
    assert 15 <= result.custom_measures["time to inform all"]["last"] < 15.5


class OneHop(Flood):
    def on_payload(self, peer, number, hops):
        self.arrivals.append(number)
        self.seen[number] = hops
        if not hops:
            self.forward(number, peer)
            self.forward(number, peer)


class WithoutNode5(OneHop):
    def measure_cluster(self, reports):
        super().measure_cluster({node: reports[node] for node in reports.keys() - {5}})


@pytest.mark.parametrize(("protocol", "audience"), [(OneHop, 10), (WithoutNode5, 9)])
def test_measures_follow_the_reports_of_a_subclass(protocol, audience):
    measures = run(protocol, duration=10.5, **RING).custom_measures
    assert measures["reliability"]["mean"] == 100 * 3 / audience
    assert measures["relative redundancy"]["mean"] == 1
    assert measures["duplicates per delivery"]["mean"] == 1


class OwnReports(Flood):
    def measure(self):
        return len(self.seen)


def test_subclass_with_reports_of_its_own_is_still_measured():
    assert run(OwnReports, duration=10.5, **RING).custom_measures["reliability"]["mean"] == 100
