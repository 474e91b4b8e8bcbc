"""Failure detection in clusters with crashes, packet loss, partitions and stalls."""

from itertools import pairwise

import pytest

from priomon_core.config import SECOND, STRATEGIES, GossipSettings
from priomon_core.events import (
    Died,
    Flapping,
    Forgotten,
    Joined,
    Left,
    Refuted,
    Restarted,
    Stalled,
    Suspected,
)
from priomon_core.state.identity import Address
from priomon_core.state.messages import Ask, Call, Claim, Digest, State
from priomon_core.strategy import create_strategy
from tests.support.core_cluster import CoreCluster, seeds

DETECTORS = ("swim", "phi", "count")


def settled(count: int = 10, seed: int = 1, seconds: float = 20, **settings: object) -> CoreCluster:
    """Return a cluster in which all nodes know each other."""
    cluster = CoreCluster(count, seed, **settings)
    cluster.until(cluster.well, 30)
    cluster.run(seconds)
    return cluster


@pytest.mark.parametrize(("detector", "bound"), [("swim", 9), ("phi", 30), ("count", 40)])
@pytest.mark.parametrize("seed", seeds(5))
def test_all_nodes_detect_a_crash_in_time(detector: str, bound: float, seed: int) -> None:
    """The bound for swim covers one rotation, two periods of probing, 3 s and some rounds."""
    cluster = settled(10, seed, detector=detector, heartbeat=2 * SECOND)
    cluster.crash("n4", "n7")
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n4", "n7"), bound)
    assert {event.name for _, event in cluster.events(Died)} == {"n4", "n7"}
    cluster.run(30)
    assert cluster.all_hold(State.DEAD, "n4", "n7") and {
        event.name for _, event in cluster.events(Died)
    } == {"n4", "n7"}


@pytest.mark.parametrize("seed", seeds(4))
def test_old_name_is_declared_dead_when_a_machine_restarts_under_a_new_name(seed: int) -> None:
    cluster = settled(4, seed)
    cluster.crash("n2")
    cluster.start("n7", host="10.0.0.3", called="renamed")
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n2"), 20)
    cluster.run(60)
    assert cluster.all_hold(State.ALIVE, "n7")


@pytest.mark.parametrize("detector", DETECTORS)
def test_crash_is_detected_in_a_cluster_of_two(detector: str) -> None:
    cluster = settled(2, detector=detector, heartbeat=2 * SECOND)
    cluster.crash("n1")
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n1"), 30)


@pytest.mark.parametrize("detector", DETECTORS)
def test_healthy_cluster_costs_one_ack_per_exchange_and_no_claims(detector: str) -> None:
    cluster = settled(8, detector=detector)
    for member in cluster.everybody:
        member.sent.clear()
    cluster.run(100)
    assert cluster.well() and not cluster.events(Suspected) + cluster.events(Died) + cluster.events(
        Refuted
    )
    sizes = [size for member in cluster.everybody for _, size, call in member.sent if call]
    assert set(sizes) <= {7}
    exchanges = 100 * 8
    assert len(sizes) <= exchanges
    assert (len(sizes) > exchanges // 2) == (detector != "phi")


@pytest.mark.parametrize("seed", seeds(3))
def test_packet_loss_and_one_way_links_cause_no_false_deaths(seed: int) -> None:
    cluster = settled(12, seed, loss=0.3, seconds=0)
    one_way = {("n0", "n1"), ("n2", "n3"), ("n4", "n5"), ("n5", "n4"), ("n6", "n1"), ("n7", "n8")}
    cluster.cut = lambda source, target: (source, target) in one_way
    cluster.run(400)
    assert cluster.events(Died) == []
    assert all(cluster.state(a, b) != State.DEAD for a in cluster.live() for b in cluster.live())


def test_one_way_link_causes_no_suspicion() -> None:
    cluster = settled(8)
    cluster.cut = lambda source, target: (source, target) in {("n1", "n0"), ("n2", "n3")}
    cluster.run(300)
    assert cluster.events(Suspected) == []


def test_node_that_cannot_receive_is_declared_dead_and_causes_no_false_deaths() -> None:
    cluster = settled(10)
    cluster.cut = lambda source, target: target == "n3"
    cluster.run(120)
    assert cluster.all_hold(State.DEAD, "n3")
    assert {event.name for observer, event in cluster.events(Died) if observer != "n3"} == {"n3"}
    cluster.heal()
    cluster.until(cluster.well, 30)


def test_false_accusation_is_refuted_before_it_times_out() -> None:
    cluster = settled(10)
    for accuser in ("n1", "n2", "n5", "n6"):
        cluster.members[accuser].detection.accuse(
            cluster.members["n3"].identity.key, cluster.now, "a grudge"
        )
    assert cluster.state("n1", "n3") == State.SUSPECT
    cluster.run(20)
    assert cluster.well() and cluster.events(Died) == []
    (refuted, *_) = [event for observer, event in cluster.events(Refuted) if observer == "n3"]
    assert refuted.incarnation == 1 and not refuted.was_dead


def test_forged_claims_are_refuted_and_stale_ones_ignored() -> None:
    cluster = settled(6)
    keys = {name: member.identity.key for name, member in cluster.members.items()}
    forged = (
        Claim(keys["n3"], State.DEAD, 5, keys["n2"]),
        Claim(keys["n4"], State.LEFT, 1),
        Claim(77, State.DEAD, 0, keys["n2"]),
    )
    member = cluster.members["n0"]
    member.node.receive(
        Call(keys["n2"], Ask.PING, claims=forged),
        cluster.members["n2"].identity.address,
        cluster.now,
    )
    assert cluster.state("n0", "n3") == State.DEAD and cluster.state("n0", "n4") == State.LEFT
    cluster.run(20)
    assert cluster.well()
    stale = Call(keys["n2"], Ask.PING, claims=forged)
    member.node.receive(stale, cluster.members["n2"].identity.address, cluster.now)
    assert cluster.well()


@pytest.mark.parametrize("detector", DETECTORS)
def test_stalled_node_accuses_no_others(detector: str) -> None:
    cluster = settled(10, detector=detector)
    for seconds in (2.5, 4, 60):
        cluster.pause("n2", seconds)
        cluster.run(seconds + 5)
        mine = [
            event
            for observer, event in cluster.events(Suspected) + cluster.events(Died)
            if observer == "n2"
        ]
        assert mine == []
    assert [observer for observer, _ in cluster.events(Stalled)] == ["n2"] * 3
    cluster.until(cluster.well, 30)


def test_process_stall_postpones_the_timeout_of_an_active_suspicion() -> None:
    cluster = settled(10)
    cluster.members["n2"].detection.accuse(
        cluster.members["n3"].identity.key, cluster.now, "a grudge"
    )
    cluster.cut = lambda source, target: source == "n2"
    cluster.pause("n2", 30)
    cluster.run(31)
    assert cluster.state("n2", "n3") != State.DEAD
    cluster.heal()
    cluster.until(cluster.well, 30)
    assert ("n2", "n3") not in [(observer, event.name) for observer, event in cluster.events(Died)]


@pytest.mark.parametrize("seconds", [5, 60, pytest.param(1000, marks=pytest.mark.verify)])
@pytest.mark.parametrize("share", [1, 5])
def test_partition_of_any_length_heals(seconds: float, share: int) -> None:
    cluster = settled(10)
    names = cluster.live()
    cluster.split(names[:share], names[share:])
    cluster.run(seconds)
    if seconds > 30:
        assert all(cluster.state(a, b) == State.DEAD for a in names[:share] for b in names[share:])
        assert all(
            cluster.state(a, b) == State.ALIVE
            for a in names[share:]
            for b in names[share:]
            if a != b
        )
    cluster.heal()
    cluster.until(cluster.well, 30)


def test_partition_heals_after_both_sides_have_forgotten_each_other() -> None:
    cluster = settled(10, tombstone=20 * SECOND)
    names = cluster.live()
    cluster.split(names[:5], names[5:])
    cluster.run(200)
    assert all(cluster.state(a, b) is None for a in names[:5] for b in names[5:])
    cluster.heal()
    cluster.until(cluster.well, 60)


@pytest.mark.parametrize("rest", [0, 2, 30, 100])
def test_restarted_node_is_accepted_at_once(rest: float) -> None:
    """The old generation is alive, suspect, dead or forgotten, and the address is new."""
    cluster = settled(8, tombstone=60 * SECOND)
    before = cluster.members["n5"].identity.key
    cluster.crash("n5")
    cluster.run(rest)
    cluster.start("n5", 2, host="10.0.7.7")
    cluster.until(cluster.well, 10)
    assert all(
        cluster.members[name].detection.membership.peer_state(before) is None
        for name in cluster.live()
    )
    restarts = {observer for observer, event in cluster.events(Restarted, "n5")}
    assert restarts == (set(cluster.live()) - {"n5"} if rest < 60 else set())
    cluster.run(100)
    assert cluster.well()


def test_node_that_leaves_is_never_suspected() -> None:
    cluster = settled(10)
    cluster.leave("n4")
    cluster.until(lambda: cluster.all_hold(State.LEFT, "n4"), 6)
    cluster.run(60)
    assert cluster.all_hold(State.LEFT, "n4")
    assert len(cluster.events(Left, "n4")) == 9 and not cluster.events(Died) + cluster.events(
        Suspected
    )


@pytest.mark.parametrize("seed", range(3))
def test_node_that_missed_a_goodbye_learns_that_it_was_no_crash(seed) -> None:
    cluster = CoreCluster(5, seed=seed, strategy=STRATEGIES.load("tree"))
    cluster.until(cluster.well, 30)
    cluster.split(["n0", "n1", "n2"], ["n3", "n4"])
    cluster.leave("n0")
    cluster.run(60)
    assert cluster.state("n4", "n0") == State.DEAD
    cluster.heal()
    cluster.until(lambda: cluster.all_hold(State.LEFT, "n0"), 90)


def test_leave_messages_arrive_when_most_nodes_leave_at_once() -> None:
    cluster = settled(24)
    leaving = [f"n{i}" for i in range(2, 24)]
    for name in leaving:
        cluster.leave(name)
    cluster.run(30)
    assert cluster.all_hold(State.LEFT, *leaving)


def test_flapping_is_reported_and_damped() -> None:
    cluster = settled(8)
    suspected = []
    for _ in range(4):
        cluster.cut = lambda source, target: "n6" in (source, target)
        cluster.until(
            lambda: any(
                cluster.state(other, "n6") == State.SUSPECT
                for other in cluster.live()
                if other != "n6"
            ),
            30,
        )
        suspected.append(cluster.until(lambda: cluster.all_hold(State.DEAD, "n6"), 120))
        cluster.heal()
        cluster.until(cluster.well, 60)
    assert max(event.times for _, event in cluster.events(Flapping, "n6")) == 4
    assert suspected[3] >= 4 * 3, (
        "after three returns the shortest suspicion of 3 s lasts four times as long"
    )


def test_departed_nodes_are_forgotten_and_stay_forgotten() -> None:
    cluster = settled(10, tombstone=30 * SECOND)
    cluster.crash("n3")
    cluster.leave("n8")
    cluster.run(50)
    assert cluster.all_hold(None, "n3", "n8")
    cluster.run(200)
    assert cluster.all_hold(None, "n3", "n8")
    assert len(cluster.events(Forgotten, "n3")) == len(cluster.events(Forgotten, "n8")) == 8
    for name in cluster.live():
        membership = cluster.members[name].detection.membership
        assert not (membership.departed or membership.refused or membership.claims.count)
        assert len(cluster.members[name].replica.versions) == 8


def test_late_updates_do_not_revive_a_dead_node() -> None:
    """n0 and n5 are cut off together, so only n0 has the last versions before n5 crashes."""
    cluster = settled(8)
    rest = [name for name in cluster.live() if name not in ("n0", "n5")]
    cluster.split(("n0", "n5"), rest)
    cluster.run(1)
    for level in (10.0, 60.0, 20.0):
        cluster.members["n5"].node.sample([level] * 4, cluster.now)
        cluster.run(3)
    cluster.crash("n5")
    last = {max(known_versions(cluster, "n5"))}
    cluster.run(60)
    cluster.heal()
    cluster.until(lambda: all(cluster.state("n0", name) == State.ALIVE for name in rest), 30)
    died = cluster.now
    # Its last publication reaches all nodes.
    cluster.until(lambda: known_versions(cluster, "n5") == last, 120)
    cluster.run(30)
    assert cluster.all_hold(State.DEAD, "n5")
    assert not [event for _, event in cluster.events(Refuted, "n5") if event.at > died]


def known_versions(cluster: CoreCluster, name: str) -> set[int]:
    """Return the versions of a stopped node that the running nodes have."""
    replicas = [cluster.members[each].replica for each in cluster.live()]
    return {
        replica.versions[replica.known(cluster.members[name].identity.key) or 0]
        for replica in replicas
    }


@pytest.mark.parametrize("strategy", STRATEGIES.built_in)
def test_deaths_and_joins_do_not_raise_the_idle_traffic(strategy: str) -> None:
    cluster = settled(12, gossip=GossipSettings(strategy=strategy), strategy=create_strategy)

    def bytes_per_node() -> float:
        for member in cluster.everybody:
            member.sent.clear()
        cluster.run(40)
        return sum(size + 28 for member in cluster.everybody for _, size, _ in member.sent) / len(
            cluster.live()
        )

    before = bytes_per_node()
    cluster.crash("n3")
    cluster.leave("n4")
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n3"), 30)
    for name in ("n20", "n21"):
        cluster.start(name)
    cluster.until(cluster.well, 30)
    cluster.run(20)
    assert len({member.replica.roster for member in cluster.members.values() if member.up}) == 1
    assert bytes_per_node() < before + 40 * 10, "the departed are still tried now and then"


@pytest.mark.parametrize("strategy", STRATEGIES.built_in)
@pytest.mark.parametrize(
    "away", [["n4"], pytest.param(["n6", "n7", "n8"], marks=pytest.mark.verify)]
)
def test_healed_partition_causes_no_deaths_within_the_majority(
    strategy: str, away: list[str]
) -> None:
    cluster = CoreCluster(5 if len(away) == 1 else 9, strategy=STRATEGIES.load(strategy))
    cluster.until(cluster.well, 60)
    for _ in range(3):
        cluster.split(away, cluster.members.keys() - away)
        cluster.run(60)
        cluster.heal()
        cluster.run(30)
    deaths = {(observer, event.name) for observer, event in cluster.events(Died)}
    assert deaths
    assert all({*death} & {*away} for death in deaths)


@pytest.mark.parametrize("strategy", STRATEGIES.built_in)
def test_isolated_node_marks_peers_alive_after_partition_heals(strategy: str) -> None:
    cluster = settled(20, gossip=GossipSettings(strategy=strategy), strategy=create_strategy)
    cluster.split(["n7"], [name for name in cluster.live() if name != "n7"])
    cluster.run(60)
    cluster.heal()
    cluster.until(cluster.well, 8)


def test_new_node_does_not_learn_of_departed_nodes() -> None:
    cluster = settled(8)
    cluster.crash("n3")
    cluster.leave("n4")
    cluster.run(60)
    cluster.start("n9")
    cluster.run(60)
    assert cluster.well() and cluster.state("n9", "n3") is cluster.state("n9", "n4") is None
    assert not [event for observer, event in cluster.events(Suspected) if observer == "n9"]
    assert {event.name for observer, event in cluster.events(Joined) if observer == "n9"} == {
        f"n{i}" for i in (0, 1, 2, 5, 6, 7)
    }


@pytest.mark.parametrize("strategy", STRATEGIES.built_in)
def test_ping_from_an_unknown_node_is_answered_with_only_an_ack_and_a_digest(strategy: str) -> None:
    cluster = settled(8, gossip=GossipSettings(strategy=strategy), strategy=create_strategy)
    node = cluster.members["n0"].node
    for key, answers in enumerate([[Call, Digest], [Call], [Call], [Call, Digest]]):
        node.receive(Call(key, Ask.PING), Address("10.9.9.9", 1), cluster.now + key * SECOND)
        assert [type(message) for _, message in node.outbox] == answers
        node.outbox.clear()


def test_node_that_joined_during_a_partition_discovers_the_other_side_after_it_heals() -> None:
    cluster = settled(8)
    names = cluster.live()
    cluster.split(names[:4], [*names[4:], "n9"])
    cluster.run(60)
    cluster.members["n9"] = cluster.start("n9", host="10.0.0.99")
    cluster.cut, cut = (
        (lambda source, target: "n9" not in (source, target) and cut(source, target)),
        cluster.cut,
    )
    cluster.run(2)
    cluster.split([*names[:4], "n9"], names[4:])
    cluster.run(30)
    cluster.heal()
    cluster.until(cluster.well, 30)


def test_node_that_missed_a_refutation_learns_it_from_its_next_partner() -> None:
    cluster = settled(12)
    key = cluster.members["n5"].identity.key
    cluster.cut = lambda source, target: "n5" in (source, target)
    for name in cluster.live():
        membership = cluster.members[name].detection.membership
        if name == "n0":
            membership.declare_dead(key, cluster.now, "a mistake")
        elif name != "n5":
            membership.apply_claim(Claim(key, State.ALIVE, 1), cluster.now)
        membership.claims.drop(key)
    assert cluster.until(lambda: cluster.state("n0", "n5") == State.ALIVE, 2) > 0


def test_survivors_detect_the_crash_of_most_nodes() -> None:
    cluster = settled(15)
    victims = [f"n{i}" for i in range(3, 15)]
    cluster.crash(*victims)
    cluster.until(lambda: cluster.all_hold(State.DEAD, *victims), 60)
    assert all(cluster.state(a, b) == State.ALIVE for a, b in pairwise(("n0", "n1", "n2", "n0")))


@pytest.mark.verify
def test_memory_stays_flat_under_churn() -> None:
    cluster = settled(6, tombstone=20 * SECOND)
    sizes = []
    for i in range(60):
        name = f"n{i % 5 + 1}"
        cluster.crash(name)
        cluster.run(1)
        cluster.start(name, 2 + i, host=f"10.1.{i}.1")
        cluster.start(f"n{100 + i}")
        cluster.run(4)
        cluster.crash(f"n{100 + i}")
        sizes.append(
            len(cluster.members["n0"].replica.versions)
            + len(cluster.members["n0"].detection.membership.peer_states)
        )
    assert max(sizes[30:]) <= max(sizes[:30]) + 2
    cluster.run(120)
    assert len(cluster.members["n0"].replica.versions) == 6
    cluster.until(cluster.well, 10)
