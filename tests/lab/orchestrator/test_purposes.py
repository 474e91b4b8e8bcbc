"""A live run splits its traffic by purpose, beside its simulation."""

from pathlib import Path

import pytest

import priomon_sim as sim
from priomon_lab.orchestrator.traces import split_node_traffic
from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.runs import Comparison
from priomon_results.measure.purposes import average_purposes
from priomon_results.store import Store
from tests.lab.orchestrator.virtual_run import play_with_twin

FLEET = {
    "duration": 20,
    "detection": {"detector": "swim"},
    "workload": {"kind": "synthetic"},
    "measure": {"spread_every": "1 s", "every": "1 s", "after": "2 s"},
    "queries": {"rate": 3},
    "network": {"queue": "1.5 kB"},
    "groups": {
        "hub": {"count": 1, "loss": "10%"},
        "shops": {"count": 3, "reaches": "hub"},
        "slow": {"count": 1, "bandwidth": "1 kbit/s"},
    },
    "faults": [{"kind": "crash", "at": 8, "nodes": "shops-0", "back_after": 3}],
}


def play(tmp_path):
    with Store(tmp_path / "runs.db") as store:
        live, twin = play_with_twin(sim.load(**FLEET), store)
    summary = live.summary
    assert sum(average_purposes([summary]).values()) == pytest.approx(
        summary["bytes_per_node_per_second"], rel=1e-12
    )
    for group in summary["node_groups"].values():
        assert sum(average_purposes([group]).values()) == pytest.approx(group["sent_per_second"])
    groups = [twin], [live]
    return summary, Comparison(
        ("sim", "live"), (Path(), Path()), groups, compare_groups(*groups), ()
    )


@pytest.mark.essential
def test_parts_sum_to_the_traffic_with_relays_slow_lines_and_a_restart(tmp_path):
    summary, comparison = play(tmp_path)
    parts = average_purposes([summary])
    assert summary["lost"]["queue"] and parts["relaying"] and "not split" not in parts
    assert min(parts.values()) > 0
    assert comparison.purpose_section() in comparison.findings().sections
    assert not [row for row in comparison.judged if row.measure.name.startswith("traffic for")]


def test_bytes_that_the_kernel_has_dropped_get_a_row():
    snapshot = {"bytes_sent": 100, "purposes": {"repair": [2, 100, 56]}}
    assert dict(split_node_traffic([snapshot], 60)) == {
        "repair": [2, 100, 56],
        "queued or dropped": (0, -40, 0),
    }
