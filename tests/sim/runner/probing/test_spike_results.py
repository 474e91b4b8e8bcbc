"""Tests what a summary says about spikes."""

import re
from random import Random

import pytest

import priomon_sim as sim
from priomon_results.overview.run import list_faults
from priomon_results.overview.spikes import describe_spikes
from priomon_sim.runner.probing import spike_tracker

CONSTANT = {"model": "constant", "value": 20}
CALM = {"kind": "synthetic", "cpu": CONSTANT, "memory": CONSTANT}
SPIKE = {"kind": "spike", "at": 25, "lasts": 20, "nodes": "node3", "metric": "memory", "value": 98}
BRIEF = SPIKE | {"lasts": "1 ms", "exact": True}
CUT = {"kind": "partition", "at": 24, "nodes": "node1"}
LOW = {"metrics": {"memory": {"priority": "low", "filter": "weighted"}}}
KNOWN = r"all knew within [\d.]+ s"


def run(*faults, **settings):
    usual = {"nodes": 5, "duration": 90, "gossip": {"period": 10}, "start": "known"}
    usual |= {"defaults": "agent", "workload": CALM, "measure": {"every": 9.7, "spread_origins": 1}}
    return sim.run(faults=list(faults), quiet=True, **usual | settings)


@pytest.mark.parametrize(
    ("faults", "settings", "ending"),
    [
        ([SPIKE], {}, f"At 25 s, node3's memory rose to 98% for 20 s; {KNOWN}"),
        ([SPIKE | {"value": 1, "lasts": "none"}], {}, f"fell to 1%; {KNOWN}"),
        ([SPIKE | {"at": 0}], {}, "all knew within 0 s"),
        ([SPIKE | {"nodes": "all"}], {}, f"the memory of 5 nodes rose to 98% for 20 s; {KNOWN}"),
        ([BRIEF | {"exact": False}], {}, KNOWN),
        ([BRIEF], {}, "it was missed between two samples"),
        ([BRIEF | {"lasts": 1}], {"metrics": {"memory": {"alarm": 90}}}, r"within 0\.\d+ s"),
        ([BRIEF | {"lasts": 1, "metric": "cpu"}], {}, "are means and reached only 27.8%"),
        (
            [BRIEF | {"lasts": 0.5, "metric": "cpu"}],
            {"metrics": {"cpu": {"alarm": 50}}},
            "59%, which still crossed the alarm threshold",
        ),
        ([SPIKE | {"value": 21}], {}, "within the error bound of the value already published"),
        ([SPIKE | {"value": 21}], {"metrics": {"memory": {"alarm": 20.5}}}, KNOWN),
        (
            [SPIKE | {"at": 4}, SPIKE | {"at": 14, "value": 95}, SPIKE],
            LOW,
            "the filter skipped the samples",
        ),
        ([SPIKE | {"lasts": 1}, SPIKE | {"value": 50}], {}, "hidden by another spike"),
        ([SPIKE, CUT | {"lasts": 35}], {}, "published, but reached 3 of 4 other nodes in time"),
        ([SPIKE, CUT], {}, "3 of 4 other nodes knew when the run ended"),
        ([SPIKE, CUT | {"kind": "crash"}], {}, KNOWN),
        (
            [SPIKE | {"lasts": 60}, CUT | {"kind": "pause", "lasts": 31}],
            {},
            "all knew within 3.* s",
        ),
        ([SPIKE, CUT | {"kind": "pause", "nodes": "node3"}], {}, "the node was down or paused"),
        ([SPIKE, {"kind": "crash", "at": 5, "nodes": "node3", "back_after": 5}], {}, KNOWN),
    ],
)
def test_summary_says_what_became_of_a_spike(faults, settings, ending):
    text = " ".join(describe_spikes(run(*faults, **settings).summary))
    assert re.search(rf"{ending}\.", text), text


def test_most_short_spikes_are_missed_unless_they_are_lengthened():
    spikes = [SPIKE | {"at": 20 + 37 * number, "lasts": 1} for number in range(10)]
    lengthened, exact = (
        run(*(spike | {"exact": exact} for spike in spikes), duration=390)._rows.run
        for exact in (False, True)
    )
    assert lengthened.summary["spike_groups"][0]["outcomes"] == {"known": 10}
    assert "spike" not in " ".join(exact.notes)
    (sentence,) = list_faults(exact)
    assert sentence.startswith("From 20 s to 353 s, node3's memory rose to 98% for 1 s (10 spikes)")
    assert sentence.endswith("9 spikes were missed between two samples.")


@pytest.mark.parametrize("seed", range(8))
def test_time_equals_that_of_a_process_that_polls_every_node(seed):
    random, knew_at = Random(seed), {}
    period, metric = random.choice([1, 10, 60]), random.choice(["cpu", "memory"])
    start, poll = round(period * random.uniform(3, 4), 3), period / 200
    others = {f"node{number}" for number in range(8)} - {"node3"}

    def look(env, cluster):
        yield env.timeout(start)
        while waiting := others - knew_at.keys():
            yield env.timeout(poll)
            for name in waiting:
                if cluster.view(name, "node3").get(metric, 0) > 93:
                    knew_at[name] = env.now

    result = run(
        SPIKE | {"at": start, "lasts": 6 * period, "metric": metric, "exact": seed % 2 == 0},
        {"kind": "crash", "at": period, "nodes": 2, "back_after": period / 2},
        nodes=8,
        seed=seed,
        duration=11 * period,
        gossip={"period": period, "strategy": random.choice(["tree", "tree", "scuttlebutt"])},
        metrics={metric: {"alarm": random.choice(["none", 80])}},
        network={"loss": "10%", "latency": "30 ms"},
        measure={"every": round(period * random.uniform(0.5, 5), 3), "spread_origins": 1},
        processes=[look],
    )
    (group,) = result.summary["spike_groups"]
    assert group["knew"] == len(knew_at) == 7
    assert -1e-6 < max(knew_at.values()) - start - group["seconds"] < poll + 1e-6


def test_following_spikes_changes_no_measure_and_their_limit_is_reported(monkeypatch):
    def summarise():
        summary = dict(run(SPIKE | {"nodes": "all"}, metrics={"memory": {"alarm": 90}}).summary)
        del summary["wall_seconds"]
        return summary.pop("spike_groups")[0]["outcomes"], summary

    outcomes, summary = summarise()
    assert outcomes == {"known": 5} and summary["agreement"] is None
    monkeypatch.setattr(spike_tracker, "MAX_PAIRS", 5)
    assert summarise() == ({"known": 1, "untracked": 4}, summary)
