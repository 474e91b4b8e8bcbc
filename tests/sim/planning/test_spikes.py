"""Tests the fault `spike`."""

import numpy as np
import pytest

from priomon_sim.runner.build import build_simulation
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError

SCENARIO = """
nodes: 3
duration: 6 s
workload: {kind: synthetic}
faults: [{kind: spike, at: 2 s, nodes: node1, metric: memory, value: 99}]
"""


def load_with(folder, setting, value):
    (folder / "spike.yaml").write_text(SCENARIO)
    return load(folder / "spike.yaml", [(setting, value)])


@pytest.mark.parametrize(("lasts", "rows"), [("2 s", [2, 3]), ("1 ms", [2]), ("none", range(2, 8))])
def test_spike_replaces_the_samples_of_one_metric(tmp_path, lasts, rows):
    plan = build_simulation(load_with(tmp_path, "faults.0.lasts", lasts)).plan
    node = plan.names.index("node1")
    assert np.argwhere(np.array(plan.series) == 99).tolist() == [[node, row, 1] for row in rows]
    assert plan.notes == []


@pytest.mark.parametrize(
    ("setting", "value", "message"),
    [
        ("faults.0.metric", "memroy", "did you mean 'memory'"),
        ("faults.0.value", "-1", "set metrics.memory.signed"),
        ("gossip.strategy", "priomon_sim.protocols:Cyclon", "does not support this setting"),
    ],
)
def test_impossible_spike_is_rejected(tmp_path, setting, value, message):
    with pytest.raises(ScenarioError, match=message):
        load_with(tmp_path, setting, value)
