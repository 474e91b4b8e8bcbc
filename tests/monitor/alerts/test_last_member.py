"""An agent whose peers have all been removed."""

from __future__ import annotations

from priomon_node.cluster.diagnosis import NO_ANSWER, find_problems
from tests.support.programs import (
    ALERTS,
    Cluster,
)


def test_agent_stops_missing_its_peers_once_all_have_been_removed():
    with Cluster(ALERTS) as cluster:
        cluster.start("n0", "n1", "n2")
        cluster.wait(5)
        cluster.crash("n0")
        cluster.crash("n2")
        cluster.wait(70)
        agent = cluster.agents["n1"]
        for name in ("n0", "n2"):
            assert agent.is_cut_off
            assert [problem.what for problem in find_problems(agent)] == [NO_ANSWER]
            cluster["n1"].call(agent.registry.remove, name, agent.now_ns())
            cluster.wait(2)
        assert not agent.is_cut_off
        assert not find_problems(agent)
