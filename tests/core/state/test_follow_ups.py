"""The changes after an alarm that are urgent too, in an agent's store and in a simulation's."""

from dataclasses import replace
from random import Random

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import ABSENT, CPU, NETWORK, STORAGE
from priomon_core.state.replica import AgentReplica
from priomon_sim.engine.publications import PublicationLog
from tests.support.lone_node import identity_of

WATCHED = replace(CPU, alarm=80.0)


def agent_store(metric):
    return AgentReplica(identity_of(0, [metric]), [metric]).latest


def simulated_store(metric):
    return PublicationLog([identity_of(0, [metric])], [metric])


def classify(store, metric, period, updates):
    """Return a letter for each of the values by second: Crossing, Follow-up or routine (.)."""
    values, letters = store(metric), ""
    values.set_period(period * SECOND)
    for version, (second, value) in enumerate(updates.items(), 1):
        level = ABSENT if value is None else metric.level(value)
        values.publish(0, version, [(0, level)], second * SECOND)
        is_urgent = values.crossed[version * values.step] == version
        letters += ".FC"[is_urgent + (values.last_crossing(0, version) == version)]
    return letters


@pytest.mark.parametrize("store", [agent_store, simulated_store])
@pytest.mark.parametrize(
    ("metric", "period", "updates", "letters"),
    [
        (WATCHED, 60, {0: 5, 1: 70, 2: 80, 3: 100}, "..CF"),
        (WATCHED, 60, {0: 90, 1: 76, 2: 68, 3: 61, 4: 50}, "CC.F."),
        (WATCHED, 60, dict(enumerate([90, 70, 5, 70, 5, 70, 80, 99])), "CCFFF.CF"),
        (WATCHED, 60, {0: 90, 1: 70, 60: 5, 61: 70}, "CCF."),
        (WATCHED, 1, {0: 90, 1: 70, 3: 5, 4: 70}, "CCF."),
        (WATCHED, 60, {0: 90, 1: 70, 9: None}, "CC."),
        (replace(NETWORK, alarm=1e6), 60, {0: 1e6, 1: 1.5e6, 2: 5e6}, "C.F"),
        (replace(STORAGE, alarm=80.0), 60, {0: 90, 1: 70, 2: 5}, "CC."),
    ],
)
def test_only_a_few_large_changes_soon_after_a_crossing_are_urgent(
    store, metric, period, updates, letters
):
    assert classify(store, metric, period, updates) == letters


@pytest.mark.parametrize("seed", range(5))
def test_forwarder_agrees_with_the_origin_whichever_routine_updates_it_misses(seed):
    random = Random(seed)
    updates = {second: random.uniform(0, 90) for second in range(0, 400, 2)}
    letters = dict(zip(updates, classify(simulated_store, WATCHED, 10, updates), strict=True))
    seen = {at: updates[at] for at in updates if letters[at] != "." or random.random() < 0.3}
    assert classify(agent_store, WATCHED, 10, seen) == "".join(letters[at] for at in seen)
