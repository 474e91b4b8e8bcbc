"""The shipped memory limits fit the largest cluster in the documentation."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize(
    "file",
    ["priomon_node/priomon.service", "deploy/swarm/stack.yml", "deploy/kubernetes/daemonset.yaml"],
)
def test_limit_is_a_third_above_the_measured_peak(file):
    page = (ROOT / "results/performance.md").read_text("utf-8")
    peak = max(map(int, re.findall(r"(\d+) MB", re.search("memory peaked at.*", page)[0])))
    agent = (ROOT / file).read_text("utf-8").split(" containers:")[-1]  # without init containers
    limit = re.search(r"(?:MemoryMax=|limits: \{memory: )(\d+)M", agent)
    assert int(limit[1]) * 2**20 >= peak * 1e6 * 4 / 3
