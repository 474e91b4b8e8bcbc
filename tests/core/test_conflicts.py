"""Nodes whose identity others do not accept: they take another one, soon, and not more often than
they should.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import count

import pytest

from priomon_core import conflicts
from priomon_core.config import SECOND, STRATEGIES, GossipSettings
from priomon_core.conflicts import NAMESAKE_TIMEOUT_NS, RENEWAL_BURST, RENEWAL_INTERVAL_NS
from priomon_core.description import format_description
from priomon_core.identity import MAX_GENERATION, Address, Identity, origin_key
from priomon_core.messages import MAX_INCARNATION, Ask, Call, Claim, Correction, State, Update
from priomon_core.metrics import BUILT_IN, Metric
from priomon_core.strategy import create_strategy
from priomon_core.table import MAX_VERSION
from tests.support.core_cluster import CODEC, CoreCluster, CoreMember
from tests.support.datagrams import delta

SOON = 15  # seconds: rounds until all have heard


@pytest.fixture(autouse=True)
def foreseeable(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let nodes pass over no version, so that tests can tell the next one."""
    monkeypatch.setattr(conflicts, "MAX_SKIPPED_VERSIONS", 1)


def settled(strategy: str = "tree", **settings: object) -> CoreCluster:
    """Five nodes that know each other."""
    cluster = CoreCluster(
        5, gossip=GossipSettings(strategy=strategy), strategy=create_strategy, **settings
    )  # type: ignore[arg-type]
    cluster.until(cluster.well, 30)
    cluster.run(10)
    return cluster


def hear(cluster: CoreCluster, member: CoreMember, data: bytes) -> None:
    """Let a node receive a datagram that no honest node sent."""
    member.node.receive(CODEC.decode(data, member.replica), Address("10.6.6.6", 6), cluster.now)


def seen(cluster: CoreCluster) -> set[frozenset[tuple[str, str]]]:
    """The (name, host) of the living nodes, as each running node sees them."""
    views = set()
    for member in (member for member in cluster.everybody if member.up):
        replica, state = member.replica, member.detection.membership.state
        known = [
            replica.values.identity(slot)
            for slot, version in enumerate(replica.versions)
            if version
        ]
        views.add(
            frozenset(
                (who.name, who.address.host) for who in known if state(who.key) == State.ALIVE
            )
        )
    return views


def alike(cluster: CoreCluster) -> bool:
    """Whether all nodes that run see each other and hold their newest versions."""
    newest = {
        member.replica.key: member.replica.versions[member.replica.own]
        for member in cluster.everybody
        if member.up
    }
    rows = [
        dict(zip(member.replica.values.keys, member.replica.versions, strict=True))
        for member in cluster.everybody
        if member.up
    ]
    return all(row.get(key) == version for row in rows for key, version in newest.items())


@pytest.mark.parametrize("strategy", STRATEGIES.built_in)
def test_a_version_that_was_never_published_does_not_silence_a_node(strategy: str) -> None:
    cluster = settled(strategy)
    victim = cluster.members["n2"]
    liar, deceived = cluster.members["n1"].identity.key, cluster.members["n0"]
    news = {victim.identity.key: Update(MAX_VERSION, 0, ((0, 0),))}
    hear(cluster, deceived, delta(deceived.identity.key, news=news, sender=liar))
    cluster.until(lambda: bool(victim.renewals), SOON)
    assert victim.renewals == [
        (
            Identity("n2", 2, victim.identity.address, victim.identity.about),
            "other nodes had data that it never published",
        )
    ]
    cluster.until(lambda: alike(cluster) and cluster.well(), SOON)


@pytest.mark.parametrize("strategy", STRATEGIES.built_in)
@pytest.mark.parametrize(
    ("end", "down", "host"),
    [
        ("crash", 0, None),
        ("crash", 30, None),
        ("leave", 5, None),
        ("crash", 0, "10.9.9.9"),
        ("leave", 5, "10.9.9.9"),
        ("leave", 70, None),
    ],
)  # after 70 s it is forgotten
def test_a_start_with_the_clock_ahead_does_not_hide_the_next_one(
    strategy: str, end: str, down: int, host: str | None
) -> None:
    cluster = settled(strategy, tombstone=60 * SECOND)
    cluster.crash("n2")
    cluster.start("n2", generation=1000)
    cluster.until(cluster.well, SOON)
    getattr(cluster, end)("n2")
    cluster.run(down)
    member = cluster.start("n2", generation=20, host=host)
    cluster.until(lambda: alike(cluster) and cluster.well(), SOON + 10)
    assert (member.identity.name, member.identity.generation) == ("n2", 1001)
    assert [reason for _, reason in member.renewals] == [
        "other nodes knew a newer generation of it"
    ]


@pytest.mark.parametrize("strategy", STRATEGIES.built_in)
def test_two_machines_of_one_name_are_both_shown(strategy: str) -> None:
    cluster = settled(strategy)
    elder, younger = cluster.members["n2"], cluster.start("n7", 9, called="n2")
    both = {("n2", "10.0.0.8"), ("n2@10.0.0.3:7946", "10.0.0.3")}
    cluster.until(lambda: all(view >= both for view in seen(cluster)) and alike(cluster), 6)
    assert elder.renewal.namesake == younger.identity and younger.renewal.namesake is None
    cluster.run(300)
    assert (
        len(elder.renewals) == 1
        and not younger.renewals
        and all(len(view) == 6 for view in seen(cluster))
    )

    cluster.crash("n7")  # it restarts before it is declared dead
    cluster.start("n7", 10, called="n2")
    cluster.run(SOON)
    assert all(view >= both for view in seen(cluster))
    cluster.leave("n7")
    cluster.run(RENEWAL_INTERVAL_NS / SECOND - 1)
    assert len(elder.renewals) == 1
    cluster.until(
        lambda: (
            alike(cluster)
            and all(("n2", "10.0.0.3") in view and len(view) == 5 for view in seen(cluster))
        ),
        SOON,
    )
    assert elder.renewal.namesake is None and elder.identity.generation == 11
    for member in cluster.everybody:  # nobody goes on showing what the two were called before
        assert not member.up or {who.name for who in member.replica.latest.identities()} == {
            f"n{i}" for i in range(5)
        }


def test_original_takes_its_name_back_when_its_clone_dies() -> None:
    cluster = settled()
    original = cluster.members["n2"]
    cluster.start("n7", 9, called="n2")
    cluster.until(lambda: original.identity.name != "n2" and alike(cluster), SOON)
    cluster.crash("n7")
    cluster.until(
        lambda: (
            alike(cluster)
            and all(("n2", "10.0.0.3") in view and len(view) == 5 for view in seen(cluster))
        ),
        30,
    )
    assert original.renewal.namesake is None


def test_isolated_node_does_not_take_the_name_of_a_living_namesake() -> None:
    cluster = settled()
    original = cluster.members["n2"]
    cluster.start("n7", 9, called="n2")
    cluster.until(lambda: original.identity.name != "n2" and alike(cluster), SOON)
    cluster.cut = lambda source, target: original.identity.name in (source, target)
    cluster.run(300)
    assert len(original.renewals) == 1


def test_a_restart_at_a_new_address_is_no_conflict() -> None:
    cluster = settled()
    cluster.leave("n2")
    member = cluster.start("n2", 2, host="10.9.9.9")
    cluster.run(60)
    assert (
        cluster.well()
        and not any(each.renewals for each in cluster.everybody)
        and member.renewal.namesake is None
    )


def test_a_node_that_moves_is_found_at_its_new_address() -> None:
    cluster = settled()
    cluster.members["n2"].renewal.set_address(Address("10.9.9.9", 7946))
    cluster.until(
        lambda: (
            alike(cluster)
            and all(("n2", "10.9.9.9") in view and len(view) == 5 for view in seen(cluster))
        ),
        SOON,
    )
    moved = Identity("n2", 2, Address("10.9.9.9", 7946), cluster.members["n2"].identity.about)
    assert cluster.members["n2"].renewals == [(moved, "its address has changed")]


# Of a node that others leave alone, to spare its data budget.
GHOST = format_description(BUILT_IN, budget=1)


@pytest.mark.parametrize("lost", [0, 10])  # seconds in which nobody hears it say who it is
def test_a_generation_that_somebody_else_has_taken_is_given_up(lost: int) -> None:
    """A lie was there before the truth: others hold the next generation of a node already when it
    takes that, with another description.
    """
    cluster = settled()
    victim, liar = cluster.members["n2"], cluster.members["n1"].identity.key
    false = Identity(
        "n2",
        2,
        victim.identity.address,
        format_description((*BUILT_IN, Metric("queue", "jobs", 1.0))),
    )
    for member in cluster.everybody:
        if member is not victim:
            hear(
                cluster,
                member,
                delta(member.identity.key, {false: Update(1, 0, ((0, 0),))}, sender=liar),
            )
    victim.replica.disputed = True
    assert victim.renewal.renew(cluster.now) is not None

    def is_known() -> bool:
        slots = [
            (member.replica, member.replica.known(victim.identity.key))
            for member in cluster.everybody
        ]
        return all(
            slot is not None and replica.values.identity(slot) == victim.identity
            for replica, slot in slots
        )

    assert victim.identity.generation == 2 and not is_known()
    cluster.split({"n2"}, cluster.members.keys() - {"n2"})
    cluster.sample(victim)
    cluster.run(lost)
    cluster.heal()
    cluster.until(lambda: is_known() and alike(cluster) and cluster.well(), 2 * SOON)


def test_values_that_somebody_invented_for_the_next_generation_do_not_last() -> None:
    cluster = settled()
    victim, liar = cluster.members["n2"], cluster.members["n1"].identity.key
    following = replace(victim.identity, generation=2)
    for member in cluster.everybody:
        if member is not victim:
            hear(
                cluster,
                member,
                delta(member.identity.key, {following: Update(1, 0, ((0, 0),))}, sender=liar),
            )
    victim.replica.disputed = True
    assert victim.renewal.renew(cluster.now) is not None

    def levels(member: CoreMember) -> int:
        slot = member.replica.known(following.key)
        return 0 if slot is None else len(member.replica.values.changes(slot, 0, 9))

    for _ in range(15):
        victim.node.sample([50.0] * len(BUILT_IN), cluster.now)
        cluster.run(1)
    cluster.until(lambda: {levels(member) for member in cluster.everybody} == {len(BUILT_IN)}, SOON)


def test_nobody_can_tell_the_next_version_of_a_renewed_node(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.undo()
    cluster = settled()
    victim, versions = cluster.members["n2"], []
    for _ in range(RENEWAL_BURST):
        cluster.run(0.77)
        victim.replica.disputed = True
        assert victim.renewal.renew(cluster.now) is not None
        cluster.sample(victim)
        versions.append(victim.replica.versions[victim.replica.own])
    assert len({*versions}) == RENEWAL_BURST and min(versions) > 1
    cluster.run(conflicts.REPUBLISH_DELAY_NS / SECOND)
    victim.renewal.renew(cluster.now)
    cluster.sample(victim)
    assert victim.replica.versions[victim.replica.own] > versions[-1] + 1
    cluster.until(lambda: alike(cluster), SOON)


def test_a_node_hears_who_took_its_place_though_only_others_speak_of_it() -> None:
    cluster = settled()
    victim, deceived, other = (cluster.members[name].identity for name in ("n2", "n0", "n1"))
    member, ghost = cluster.members["n0"], Identity("n2", 1000, Address("10.9.9.9", 7946), GHOST)
    hear(cluster, member, delta(deceived.key, {ghost: Update(1, 0, ((0, 0),))}, sender=other.key))
    member.detection.membership.apply_claim(Claim(ghost.key, State.LEFT, 0), cluster.now)
    hear(cluster, member, delta(deceived.key, {victim: Update(1, 0, ((0, 0),))}, sender=other.key))
    member.replica.outdated.append((other, ghost))  # the one that speaks was replaced, too
    member.node.outbox.clear()
    member.renewal.send_corrections(other.key, other.address, cluster.now)
    assert [peer for peer, _ in member.node.outbox] == [victim.address, other.address]
    assert all(
        isinstance(message, Correction) and message.identity == ghost
        for _, message in member.node.outbox
    )
    member.node.outbox.clear()
    cluster.until(lambda: alike(cluster) and cluster.well(), 2 * SOON)


def test_a_node_is_asked_a_few_times_whether_it_is_who_others_take_it_for() -> None:
    cluster = settled()
    victim, deceived = cluster.members["n2"], cluster.members["n0"]
    slot, source = deceived.replica.known(victim.identity.key), victim.identity.address
    assert slot is not None
    false = replace(victim.identity, address=Address("10.9.9.9", 7946))
    deceived.replica.latest.set_identity(slot, false)  # which came first
    assert deceived.replica.introduce(victim.identity) is None
    asked = []
    for second in range(60):
        deceived.node.outbox.clear()
        deceived.renewal.send_corrections(victim.identity.key, source, second * SECOND)
        asked += [message for _, message in deceived.node.outbox]
    assert len(asked) == 5
    hear(cluster, victim, CODEC.encode(asked[0], deceived.replica, 0))
    assert victim.renewal.renew(cluster.now) == "other nodes had data that it never published"


def test_a_lie_about_a_node_that_is_known_changes_nothing() -> None:
    cluster = settled()
    victim, deceived = cluster.members["n2"], cluster.members["n0"]
    false = Identity("n2", 1, Address("10.9.9.9", 7946), GHOST)
    hear(
        cluster,
        deceived,
        delta(
            deceived.identity.key,
            {false: Update(900, 0, ((0, 0),))},
            sender=cluster.members["n1"].identity.key,
        ),
    )
    cluster.run(SOON)
    assert alike(cluster) and cluster.well() and not victim.renewals
    assert deceived.replica.peer_of(victim.identity.key) == victim.identity.address


def test_a_name_is_taken_back_from_a_machine_that_never_answers() -> None:
    cluster = settled()
    victim, liar = cluster.members["n2"], cluster.members["n1"].identity.key
    ghost = Identity("n2", 9, Address("10.9.9.9", 7946), GHOST)
    for member in cluster.everybody:
        hear(
            cluster,
            member,
            delta(member.identity.key, {ghost: Update(1, 0, ((0, 0),))}, sender=liar),
        )
    cluster.until(lambda: alike(cluster) and cluster.well(), NAMESAKE_TIMEOUT_NS / SECOND + SOON)
    assert (victim.identity.name, victim.identity.generation) == ("n2", 10)


def test_a_node_of_which_nobody_hears_is_found_dead_though_others_spare_it() -> None:
    cluster = settled()
    liar = cluster.members["n1"].identity.key
    ghost = Identity(
        "ghost", 1, Address("10.9.9.9", 7946), format_description(BUILT_IN, budget=10_000_000)
    )
    for member in cluster.everybody:
        hear(
            cluster,
            member,
            delta(member.identity.key, {ghost: Update(1, 0, ((0, 0),))}, sender=liar),
        )
    cluster.run(60)
    assert all(("ghost", "10.9.9.9") in view for view in seen(cluster))
    cluster.until(lambda: all(len(view) == 5 for view in seen(cluster)), 1000)


def test_two_nodes_with_one_key_part() -> None:
    keys: dict[int, str] = {}
    for number in count():
        name = f"{number}"
        key = origin_key(name, 1)
        if key in keys:
            break
        keys[key] = name
    cluster = settled()
    first, second = cluster.start("n7", called=keys[key]), cluster.start("n8", called=name)
    cluster.run(10)
    cluster.sample(first)
    cluster.until(
        lambda: alike(cluster) and all(len(view) == 7 for view in seen(cluster)), 2 * SOON
    )
    assert len(first.renewals) + len(second.renewals) == 1


def test_who_lies_all_the_time_does_not_keep_a_node_busy() -> None:
    cluster = settled()
    victim = cluster.members["n2"]
    for _ in range(600):
        hear(
            cluster,
            victim,
            delta(victim.identity.key, news={victim.identity.key: Update(MAX_VERSION, 0, ())}),
        )
        cluster.run(1)
    assert -2 <= len(victim.renewals) - RENEWAL_BURST - 600 * SECOND // RENEWAL_INTERVAL_NS <= 0
    cluster.until(lambda: alike(cluster) and cluster.well(), RENEWAL_INTERVAL_NS // SECOND + SOON)


def test_no_generation_is_a_trap() -> None:
    """Names are claimed with the largest generation there is, one after the other, where the node
    lives.
    """
    cluster = settled()
    victim = cluster.members["n2"]
    names = []
    for version in range(3):
        claim = Identity(victim.identity.name, MAX_GENERATION, victim.identity.address)
        hear(cluster, victim, delta(victim.identity.key, {claim: Update(1 + version, 0, ())}))
        cluster.until(lambda: len(victim.renewals) > version and alike(cluster), SOON)  # noqa: B023  (called at once)
        names.append(victim.identity.name)
    assert names == ["n2#2", "n2#3", "n2#4"]
    cluster.run(600)
    assert len(victim.renewals) == 3 and alike(cluster)


def test_a_node_that_can_refute_no_more_begins_anew() -> None:
    cluster = settled()
    victim = cluster.members["n2"]
    accusation = Claim(
        victim.identity.key, State.DEAD, MAX_INCARNATION - 1, cluster.members["n1"].identity.key
    )
    call = Call(cluster.members["n1"].identity.key, Ask.ACK, claims=(accusation,))
    hear(cluster, victim, CODEC.encode(call, victim.replica, 0))
    cluster.until(lambda: bool(victim.renewals) and cluster.well(), SOON)
    assert victim.detection.membership.incarnation == 0


def test_a_long_name_leaves_room_for_its_address() -> None:
    cluster = settled()
    name = "é" * 31
    elder = cluster.start("n7", called=name)
    cluster.start("n8", 2, called=name)
    cluster.until(lambda: bool(elder.renewals), SOON)
    assert (
        elder.identity.name == "é" * 24 + "@10.0.0.8:7946"
        and len(elder.identity.name.encode()) == 62
    )
