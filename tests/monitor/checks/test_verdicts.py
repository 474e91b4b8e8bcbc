"""Which votes count towards an agent's verdict on a check."""

import pytest

from priomon_core.alerting.freshness import SYNC_TIME_NS, Freshness
from priomon_core.cluster.votes import Outcome
from priomon_core.config import SECOND
from priomon_monitor.checks.verdicts import VerdictTable
from priomon_node.probes.result import Cause


@pytest.mark.verify
def test_failing_votes_of_newly_reachable_peers_count_only_after_the_sync_time(cluster):
    cluster.start("n0", "n1", "n2")
    cluster.wait(5)
    cluster.add_check("shop").failure = Cause.STATUS
    cluster.wait(60)
    agent, service = cluster.agents["n0"], cluster["n0"].checks
    freshness = Freshness(agent.node, 0)
    freshness.set_running_peers(["n1", "n2"], agent.now_ns())
    table = VerdictTable(agent, freshness)

    def failing_voters():
        table.update(
            service.catalog.definitions, cluster["n0"].evaluator.machines, sees_majority=True
        )
        ballots = table.verdicts["shop"].ballots
        return {each.machine for each in ballots if each.vote.outcome == Outcome.FAILING}

    assert failing_voters() == {"n0"}
    cluster.wait(SYNC_TIME_NS / SECOND + 1)
    assert failing_voters() == {"n0", "n1", "n2"}
