"""A summary of an earlier release gives the same figures and warnings as it did then."""

import json

import pytest

from priomon_results.measure.built_in import CUT_OFF_ENTRY
from priomon_results.measure.catalog import find_built_in
from priomon_results.measure.caveats import ROUGH_BUDGET, UNNOTICED
from priomon_results.measure.entry import Missing
from priomon_results.measure.headline_texts import explain_budget
from priomon_results.measure.pending import has_nothing_to_detect
from priomon_results.measure.readers import read_detection_times
from priomon_results.overview.faults import describe_faults
from priomon_results.stored_summaries import parse_summary

ALL = {"p50": 2, "p99": 3, "max": 3}
SOME = {"p50": 2, "p99": None, "max": 3}


def read(**summary):
    return parse_summary(json.dumps(summary))


def old_detection(first=ALL, last=ALL, unnoticed=0, missed=0):
    seconds = {"first": first, "t100": last}
    return {"crashes": 2, "unnoticed": unnoticed, "missed": missed, "seconds": seconds}


@pytest.mark.parametrize(
    ("detection", "warns", "longest"),
    [
        (old_detection(), False, 3),
        (old_detection(last=SOME), False, None),  # a restart cut the detection short
        (old_detection(last=SOME, missed=1), True, None),
        (old_detection(missed=1), True, None),  # too rare for the p99
        (old_detection(SOME, SOME, unnoticed=1, missed=4), True, None),
    ],
)
def test_crashes_that_were_not_counted_by_stage_still_show(detection, warns, longest):
    summary = read(detection=detection)
    assert UNNOTICED.applies(summary) == warns
    assert read_detection_times("t100", summary)["max"] == longest
    assert detection.items() <= summary["detection"].items()


@pytest.mark.parametrize("unnoticed", [0, 2])
def test_missing_times_mean_a_quick_reboot_unless_crashes_went_unnoticed(unnoticed):
    summary = read(detection=old_detection(None, None, unnoticed, unnoticed))
    assert has_nothing_to_detect(summary, "t100") == (not unnoticed)


def test_recovery_shows_a_partition_whose_deaths_were_not_stored():
    assert not CUT_OFF_ENTRY.applies_to(read(detection=old_detection()))
    summary = read(detection=old_detection(), recovery={"seconds": 4})
    assert CUT_OFF_ENTRY.applies_to(summary)
    assert CUT_OFF_ENTRY.explain_absence(summary) is Missing.NOT_STORED


def test_budget_without_a_basis_includes_the_start():
    summary = read(budget_used={"max": 0.5}, virtual_seconds=60)
    assert "includes the start" in explain_budget(summary)
    assert not ROUGH_BUDGET.applies(summary)


def test_lower_bound_is_the_traffic_of_sending_every_update_once():
    summary = read(lower_bound_bytes_per_node_per_second=7)
    assert find_built_in("every update once").reading(summary) == 7


@pytest.mark.parametrize(
    ("counts", "what"), [({}, "crash or the restart"), ({"peers": 4, "noticed": 4}, "crash")]
)
def test_crash_without_counts_of_peers_may_have_been_known_by_its_restart(counts, what):
    group = {"kind": "crash", "who": "node1", "at": 1, "last_at": 1, "count": 1, "ended": 1}
    detection = {"declared": 1, "incomplete": 0, "parted": False, "seconds": 3} | counts
    group |= {"lasted_seconds": {"min": 9, "max": 9}, "detection": detection}
    [sentence] = describe_faults(read(fault_groups=[group]))
    assert sentence.endswith(f"all knew of the {what} within 3 s.")
