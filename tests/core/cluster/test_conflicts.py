"""`ConflictResolver`: a node whose identity is rejected renews it quickly, at a limited rate."""

from __future__ import annotations

from dataclasses import replace
from itertools import count

import pytest

from priomon_core.cluster import conflicts
from priomon_core.cluster.conflicts import NAMESAKE_TIMEOUT_NS, RENEWAL_BURST, RENEWAL_INTERVAL_NS
from priomon_core.config import SECOND, STRATEGIES, GossipSettings
from priomon_core.metrics import BUILT_IN, Metric
from priomon_core.state.description import format_description
from priomon_core.state.identity import MAX_GENERATION, Address, Identity, origin_key
from priomon_core.state.messages import MAX_INCARNATION, Ask, Call, Claim, Correction, State, Update
from priomon_core.state.table import MAX_VERSION
from priomon_core.strategy import create_strategy
from tests.support.core_cluster import CODEC, CoreCluster, CoreMember
from tests.support.datagrams import delta

SOON = 15  # seconds for an update to reach all nodes


@pytest.fixture(autouse=True)
def predictable_versions(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make renewed nodes skip no versions, so that tests can predict the next one."""
    monkeypatch.setattr(conflicts, "MAX_SKIPPED_VERSIONS", 1)


def settled(strategy: str = "tree", **settings: object) -> CoreCluster:
    """Return a cluster of five nodes that know each other."""
    cluster = CoreCluster(
        5, gossip=GossipSettings(strategy=strategy), strategy=create_strategy, **settings
    )
    cluster.until(cluster.well, 30)
    cluster.run(10)
    return cluster


def inject(cluster: CoreCluster, member: CoreMember, data: bytes) -> None:
    """Deliver a forged datagram to a node."""
    member.node.receive(CODEC.decode(data, member.replica), Address("10.6.6.6", 6), cluster.now)


def seen(cluster: CoreCluster) -> set[frozenset[tuple[str, str]]]:
    """Return each running node's view of the live nodes, as (name, host) pairs."""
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
                (identity.name, identity.address.host)
                for identity in known
                if state(identity.key) == State.ALIVE
            )
        )
    return views


def converged(cluster: CoreCluster) -> bool:
    """Return whether all running nodes have each other's newest versions."""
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
def test_node_recovers_from_a_forged_maximum_version_by_starting_a_new_generation(
    strategy: str,
) -> None:
    cluster = settled(strategy)
    victim = cluster.members["n2"]
    liar, deceived = cluster.members["n1"].identity.key, cluster.members["n0"]
    news = {victim.identity.key: Update(MAX_VERSION, 0, ((0, 0),))}
    inject(cluster, deceived, delta(deceived.identity.key, news=news, sender=liar))
    cluster.until(lambda: bool(victim.renewals), SOON)
    assert victim.renewals == [
        (
            Identity("n2", 2, victim.identity.address, victim.identity.about),
            "other nodes had data that it never published",
        )
    ]
    cluster.until(lambda: converged(cluster) and cluster.well(), SOON)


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
def test_node_rejoins_even_if_its_previous_run_had_a_clock_that_was_ahead(
    strategy: str, end: str, down: int, host: str | None
) -> None:
    cluster = settled(strategy, tombstone=60 * SECOND)
    cluster.crash("n2")
    cluster.start("n2", generation=1000)
    cluster.until(cluster.well, SOON)
    getattr(cluster, end)("n2")
    cluster.run(down)
    member = cluster.start("n2", generation=20, host=host)
    cluster.until(lambda: converged(cluster) and cluster.well(), SOON + 10)
    assert (member.identity.name, member.identity.generation) == ("n2", 1001)
    assert [reason for _, reason in member.renewals] == [
        "other nodes knew a newer generation of it"
    ]


@pytest.mark.parametrize("strategy", STRATEGIES.built_in)
def test_two_machines_with_one_name_are_both_visible(strategy: str) -> None:
    cluster = settled(strategy)
    elder, younger = cluster.members["n2"], cluster.start("n7", 9, called="n2")
    both = {("n2", "10.0.0.8"), ("n2@10.0.0.3:7946", "10.0.0.3")}
    cluster.until(lambda: all(view >= both for view in seen(cluster)) and converged(cluster), 6)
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
            converged(cluster)
            and all(("n2", "10.0.0.3") in view and len(view) == 5 for view in seen(cluster))
        ),
        SOON,
    )
    assert elder.renewal.namesake is None and elder.identity.generation == 11
    for member in cluster.everybody:  # No node keeps the earlier names of the two machines.
        assert not member.up or {
            identity.name for identity in member.replica.latest.identities()
        } == {f"n{i}" for i in range(5)}


def test_renamed_node_takes_its_name_back_when_the_duplicate_dies() -> None:
    cluster = settled()
    original = cluster.members["n2"]
    cluster.start("n7", 9, called="n2")
    cluster.until(lambda: original.identity.name != "n2" and converged(cluster), SOON)
    cluster.crash("n7")
    cluster.until(
        lambda: (
            converged(cluster)
            and all(("n2", "10.0.0.3") in view and len(view) == 5 for view in seen(cluster))
        ),
        30,
    )
    assert original.renewal.namesake is None


def test_isolated_node_does_not_take_its_name_back_from_a_live_duplicate() -> None:
    cluster = settled()
    original = cluster.members["n2"]
    cluster.start("n7", 9, called="n2")
    cluster.until(lambda: original.identity.name != "n2" and converged(cluster), SOON)
    cluster.cut = lambda source, target: original.identity.name in (source, target)
    cluster.run(300)
    assert len(original.renewals) == 1


def test_restart_at_a_new_address_is_not_a_name_conflict() -> None:
    cluster = settled()
    cluster.leave("n2")
    member = cluster.start("n2", 2, host="10.9.9.9")
    cluster.run(60)
    assert (
        cluster.well()
        and not any(each.renewals for each in cluster.everybody)
        and member.renewal.namesake is None
    )


def test_moved_node_is_found_at_its_new_address() -> None:
    cluster = settled()
    cluster.members["n2"].renewal.set_address(Address("10.9.9.9", 7946))
    cluster.until(
        lambda: (
            converged(cluster)
            and all(("n2", "10.9.9.9") in view and len(view) == 5 for view in seen(cluster))
        ),
        SOON,
    )
    moved = Identity("n2", 2, Address("10.9.9.9", 7946), cluster.members["n2"].identity.about)
    assert cluster.members["n2"].renewals == [(moved, "its address has changed")]


# The description of a node that others do not contact, because of its data budget.
GHOST = format_description(BUILT_IN, budget=1)


@pytest.mark.parametrize("lost", [0, 10])  # seconds for which the renewed node is cut off
def test_node_recovers_if_the_identity_of_its_next_generation_was_forged_in_advance(
    lost: int,
) -> None:
    """Others already have the node's next generation, with a different description."""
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
            inject(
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
    cluster.until(lambda: is_known() and converged(cluster) and cluster.well(), 2 * SOON)


def test_forged_values_for_the_next_generation_are_overwritten() -> None:
    cluster = settled()
    victim, liar = cluster.members["n2"], cluster.members["n1"].identity.key
    following = replace(victim.identity, generation=2)
    for member in cluster.everybody:
        if member is not victim:
            inject(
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


def test_new_generation_skips_an_unpredictable_number_of_versions(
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
    cluster.until(lambda: converged(cluster), SOON)


def test_node_with_an_outdated_generation_is_corrected_even_if_learned_of_indirectly() -> None:
    cluster = settled()
    victim, deceived, other = (cluster.members[name].identity for name in ("n2", "n0", "n1"))
    member, ghost = cluster.members["n0"], Identity("n2", 1000, Address("10.9.9.9", 7946), GHOST)
    inject(cluster, member, delta(deceived.key, {ghost: Update(1, 0, ((0, 0),))}, sender=other.key))
    member.detection.membership.apply_claim(Claim(ghost.key, State.LEFT, 0), cluster.now)
    inject(
        cluster, member, delta(deceived.key, {victim: Update(1, 0, ((0, 0),))}, sender=other.key)
    )
    member.replica.outdated.append((other, ghost))  # the sender is outdated too
    member.node.outbox.clear()
    member.renewal.send_corrections(other.key, other.address, cluster.now)
    assert [peer for peer, _ in member.node.outbox] == [victim.address, other.address]
    assert all(
        isinstance(message, Correction) and message.identity == ghost
        for _, message in member.node.outbox
    )
    member.node.outbox.clear()
    cluster.until(lambda: converged(cluster) and cluster.well(), 2 * SOON)


def test_conflicting_identity_is_checked_with_its_origin_a_limited_number_of_times() -> None:
    cluster = settled()
    victim, deceived = cluster.members["n2"], cluster.members["n0"]
    slot, source = deceived.replica.known(victim.identity.key), victim.identity.address
    assert slot is not None
    false = replace(victim.identity, address=Address("10.9.9.9", 7946))
    deceived.replica.latest.set_identity(slot, false)  # the forged identity arrived first
    assert deceived.replica.introduce(victim.identity) is None
    asked = []
    for second in range(60):
        deceived.node.outbox.clear()
        deceived.renewal.send_corrections(victim.identity.key, source, second * SECOND)
        asked += [message for _, message in deceived.node.outbox]
    assert len(asked) == 5
    inject(cluster, victim, CODEC.encode(asked[0], deceived.replica, 0))
    assert victim.renewal.renew(cluster.now) == "other nodes had data that it never published"


def test_forged_identity_of_a_known_node_changes_nothing() -> None:
    cluster = settled()
    victim, deceived = cluster.members["n2"], cluster.members["n0"]
    false = Identity("n2", 1, Address("10.9.9.9", 7946), GHOST)
    inject(
        cluster,
        deceived,
        delta(
            deceived.identity.key,
            {false: Update(900, 0, ((0, 0),))},
            sender=cluster.members["n1"].identity.key,
        ),
    )
    cluster.run(SOON)
    assert converged(cluster) and cluster.well() and not victim.renewals
    assert deceived.replica.peer_of(victim.identity.key) == victim.identity.address


def test_node_takes_its_name_back_from_a_duplicate_that_never_answers() -> None:
    cluster = settled()
    victim, liar = cluster.members["n2"], cluster.members["n1"].identity.key
    ghost = Identity("n2", 9, Address("10.9.9.9", 7946), GHOST)
    for member in cluster.everybody:
        inject(
            cluster,
            member,
            delta(member.identity.key, {ghost: Update(1, 0, ((0, 0),))}, sender=liar),
        )
    cluster.until(
        lambda: converged(cluster) and cluster.well(), NAMESAKE_TIMEOUT_NS / SECOND + SOON
    )
    assert (victim.identity.name, victim.identity.generation) == ("n2", 10)


def test_silent_node_with_a_data_budget_is_eventually_declared_dead() -> None:
    cluster = settled()
    liar = cluster.members["n1"].identity.key
    ghost = Identity(
        "ghost", 1, Address("10.9.9.9", 7946), format_description(BUILT_IN, budget=10_000_000)
    )
    for member in cluster.everybody:
        inject(
            cluster,
            member,
            delta(member.identity.key, {ghost: Update(1, 0, ((0, 0),))}, sender=liar),
        )
    cluster.run(60)
    assert all(("ghost", "10.9.9.9") in view for view in seen(cluster))
    cluster.until(lambda: all(len(view) == 5 for view in seen(cluster)), 1000)


def test_key_collision_makes_exactly_one_node_start_a_new_generation() -> None:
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
        lambda: converged(cluster) and all(len(view) == 7 for view in seen(cluster)), 2 * SOON
    )
    assert len(first.renewals) + len(second.renewals) == 1


def test_generation_changes_caused_by_repeated_forgeries_are_rate_limited() -> None:
    cluster = settled()
    victim = cluster.members["n2"]
    for _ in range(600):
        inject(
            cluster,
            victim,
            delta(victim.identity.key, news={victim.identity.key: Update(MAX_VERSION, 0, ())}),
        )
        cluster.run(1)
    assert -2 <= len(victim.renewals) - RENEWAL_BURST - 600 * SECOND // RENEWAL_INTERVAL_NS <= 0
    cluster.until(
        lambda: converged(cluster) and cluster.well(), RENEWAL_INTERVAL_NS // SECOND + SOON
    )


def test_node_at_the_maximum_generation_appends_a_number_to_its_name() -> None:
    """Each name that the node takes is then forged with the maximum generation."""
    cluster = settled()
    victim = cluster.members["n2"]
    names = []
    for version in range(3):
        claim = Identity(victim.identity.name, MAX_GENERATION, victim.identity.address)
        inject(cluster, victim, delta(victim.identity.key, {claim: Update(1 + version, 0, ())}))
        cluster.until(lambda: len(victim.renewals) > version and converged(cluster), SOON)  # noqa: B023
        names.append(victim.identity.name)
    assert names == ["n2#2", "n2#3", "n2#4"]
    cluster.run(600)
    assert len(victim.renewals) == 3 and converged(cluster)


def test_node_at_the_maximum_incarnation_starts_a_new_generation() -> None:
    cluster = settled()
    victim = cluster.members["n2"]
    accusation = Claim(
        victim.identity.key, State.DEAD, MAX_INCARNATION - 1, cluster.members["n1"].identity.key
    )
    call = Call(cluster.members["n1"].identity.key, Ask.ACK, claims=(accusation,))
    inject(cluster, victim, CODEC.encode(call, victim.replica, 0))
    cluster.until(lambda: bool(victim.renewals) and cluster.well(), SOON)
    assert victim.detection.membership.incarnation == 0


def test_long_duplicate_name_is_truncated_to_make_room_for_the_address_suffix() -> None:
    cluster = settled()
    name = "é" * 31
    elder = cluster.start("n7", called=name)
    cluster.start("n8", 2, called=name)
    cluster.until(lambda: bool(elder.renewals), SOON)
    assert (
        elder.identity.name == "é" * 24 + "@10.0.0.8:7946"
        and len(elder.identity.name.encode()) == 62
    )
