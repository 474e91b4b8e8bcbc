"""The real program attaches the code for the agents and the state of earlier releases."""

import pytest

from priomon_core.alerting.episodes import Episode
from priomon_core.compat import notes_bridge
from priomon_core.state.description import Release, format_description
from tests.support.programs import ALERTS, START_TIME, Cluster


@pytest.fixture
def cluster():
    with Cluster(ALERTS) as cluster:
        cluster.start("new")
        yield cluster


def start_old_agent(cluster):
    """Start a node that claims to be of 0.2.0."""
    cluster.features = ()
    cluster.start("old")
    agent = cluster["old"].agent
    about = format_description(agent.metrics, release=Release("0.2.0", 1, 2))
    cluster["old"].call(agent.set_description, agent.metrics, about)
    cluster.wait(10)


def test_older_agent_gets_the_entries_that_fit_and_the_rest_is_reported(cluster, monkeypatch):
    monkeypatch.setitem(notes_bridge.EXPORT_LIMITS, "custom", 2)
    start_old_agent(cluster)
    new = cluster["new"]
    new.agent.node.stores.custom.put(dict.fromkeys("abc", "text"), new.agent.now_ns(), None)
    cluster.wait(10)
    assert len(cluster["old"].agent.node.stores.custom) == 2
    assert "have no room for 1 of" in str(new.expect("GET", "/v1/status")["warnings"])


def test_rule_that_an_older_agent_cannot_average_gives_a_warning(cluster):
    start_old_agent(cluster)
    rule = {"rule": "memory_full", "average": True}
    (warning,) = cluster["new"].expect("POST", "/v1/alerts/rules", rule)["warnings"]
    assert warning.endswith("without averaging; upgrade old")


def test_start_ends_the_episode_that_was_resolved_during_a_downgrade(cluster):
    host, key = cluster["new"], "memory_full db"
    ledger, now = host.evaluator.ledger, host.agent.now_ns()
    ledger.put_episodes({key: Episode(1, "critical", START_TIME)}, now)
    ledger.store.put({f"told {key}": "over 1"}, now, None)
    host.stop()
    host.start()
    assert host.evaluator.ledger.episode(key).phase == 2
