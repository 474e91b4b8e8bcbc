"""Agents stop calling the machines that were removed, and keep calling all others."""

from collections import Counter

import pytest

from priomon_core.cluster import members
from priomon_core.cluster.former_members import MAX_FORMER_MEMBERS, Departure, FormerMembers
from priomon_node.cli.run import load_up_settings
from priomon_node.cluster.diagnosis import find_problems
from priomon_node.network.errors import FROM_FORMER_MEMBER, UNREADABLE
from priomon_node.network.peers import SavedSeed
from tests.support.programs import Cluster

GUEST = ["guest=yes"]


@pytest.fixture
def cluster():
    with Cluster((), notify=None) as cluster:
        yield cluster


def count_calls(cluster, seconds=20):
    """Return how many datagrams go to each machine that is not running."""
    cluster.wait(5)
    names = {host.address: name for name, host in cluster.hosts.items() if not host.is_running}
    targets = []
    cluster.cut = lambda source, target: targets.append(target)
    cluster.wait(seconds)
    return Counter(names[target] for target in targets if target in names)


def forget(cluster, name):
    cluster.until(lambda: not cluster["b"].agent.registry.is_present(name), 60)
    cluster["b"].expect("DELETE", f"/v1/nodes/{name}")


@pytest.mark.parametrize(
    "call", [("DELETE", "/v1/nodes/b"), ("POST", "/v1/renames", {"old": "b", "new": "a"})]
)
def test_machine_can_be_removed_as_soon_as_it_is_shown_as_dead(call):
    with Cluster(notify=None) as cluster:
        cluster.start("a", "b")
        cluster.wait(10.5)  # between two updates of the registry
        agent, key = cluster["a"].agent, cluster["b"].agent.identity.key
        cluster.crash("b")
        agent.detection.condemn(key, agent.now_ns(), "no answer")
        assert cluster.state("a", "b") == "dead"
        cluster["a"].expect(*call)
        assert "b" not in agent.registry.members


def test_only_members_are_called_also_after_the_tombstone_and_a_restart(cluster):
    cluster.start("a", "b", "down", "forgotten", tombstone=60)
    cluster.start("guest", tags=GUEST)
    cluster.wait(5)
    cluster.stop("guest", "down")
    cluster.crash("forgotten")
    forget(cluster, "forgotten")
    assert set(count_calls(cluster)) == {"down"}
    cluster.stop("b")
    cluster.start("b")
    assert set(count_calls(cluster, 150)) == {"down"}

    cluster.start("guest", "forgotten")
    cluster.wait(5)
    assert cluster.all_alive()
    cluster.stop("forgotten")
    assert "forgotten" in count_calls(cluster)


def test_removed_seed_is_called_if_the_user_wrote_it_or_nobody_else_answers(cluster):
    cluster.start("seed", "b", "c")
    cluster.wait(5)
    cluster.stop("seed")
    forget(cluster, "seed")
    assert "seed" in count_calls(cluster)
    for host in cluster.running:
        host.call(host.agent.peers.set_seeds, [SavedSeed(*cluster["seed"].address)])
    assert not count_calls(cluster)
    cluster.stop("c")
    assert "seed" in count_calls(cluster)


@pytest.mark.parametrize("flags", [{}, {"seeds": "10.0.0.1"}])
def test_seeds_count_as_saved_unless_the_user_names_them(flags, tmp_path, monkeypatch):
    for variable in "CONFIGURATION_DIRECTORY", "STATE_DIRECTORY":
        monkeypatch.setenv(variable, str(tmp_path))
    (tmp_path / "cluster.json").write_text('{"cluster": "edge", "seeds": ["10.0.0.1:7946"]}')
    (seed,) = load_up_settings(None, {"key_file": None} | flags)[0].seeds
    assert isinstance(seed, SavedSeed) == (not flags)


def test_guests_that_have_given_up_on_each_other_meet_again_without_a_seed(cluster):
    cluster.replace(members, "GUEST_TIMEOUT_SECONDS", 20)
    cluster.start("seed", "a", "b", "c", "d", tags=GUEST)
    cluster.wait(5)
    cluster.stop("seed")
    cluster.isolate("a", "b")
    cluster.wait(100)
    assert {len(agent.registry.members) for agent in cluster.agents.values()} == {2}
    cluster.isolate()
    cluster.wait(15)
    assert {len(agent.registry.members) for agent in cluster.agents.values()} == {4}


def test_guests_that_have_crashed_cost_as_much_as_one(cluster):
    cluster.replace(members, "GUEST_TIMEOUT_SECONDS", 20)
    cluster.start("a", "b")
    cluster.start(*"wxyz", tags=GUEST)
    cluster.wait(5)
    cluster.crash(*"wxyz")
    cluster.wait(100)
    assert 15 < count_calls(cluster, 60).total() < 45  # one ping in 2 s


def test_wrong_key_is_a_problem_unless_a_former_member_has_it(cluster):
    cluster.start("a", "b", "laptop")
    cluster.start("guest", tags=GUEST)
    cluster.wait(5)
    cluster.stop("laptop", "guest")
    forget(cluster, "laptop")
    cluster.keys = [cluster.create_key()]
    cluster.start("laptop")
    cluster.wait(20)
    assert not find_problems(cluster["a"].agent)
    assert any(line.startswith(f"a: {FROM_FORMER_MEMBER}") for line in cluster.logged)

    cluster.start("newcomer", address=cluster["guest"].address.host)
    cluster.wait(10)
    (problem,) = find_problems(cluster["a"].agent)
    assert (problem.what, problem.peer) == (UNREADABLE, str(cluster["newcomer"].address))


def test_oldest_former_member_is_dropped_at_the_limit():
    former = FormerMembers()
    for port in range(MAX_FORMER_MEMBERS + 1):
        former.add(f"10.0.0.1:{port}", Departure.LEFT)
    assert next(iter(former.by_address)) == "10.0.0.1:1"
