"""Mass failures: survivors learn of them together, and a minority's verdicts stay among it."""

from statistics import mean

import pytest

from priomon_core.config import SECOND, STRATEGIES
from priomon_core.congestion.line_reports import HEARSAY
from priomon_core.congestion.symptoms import START_ROUNDS
from priomon_core.events import Died
from priomon_core.failure.liveness import RECENTLY_DEPARTED_PERIODS, SELF_DOUBT_PERIODS
from priomon_core.failure.partners import MANY_SUSPECTS
from priomon_core.failure.roll_call import MAX_PROBES, PROBES_PER_FAILURE
from priomon_core.state.messages import Ask, Claim, State
from tests.support import bare
from tests.support.core_cluster import CoreCluster
from tests.support.lone_node import Prober

PEERS = 40
WITNESS = 30
MAJORITY = 25  # this many suspects leave no majority
SUSPICION_SECONDS = 5  # the shortest among 41 nodes, rounded up


def prober():
    """Return a node that is no longer new."""
    node = Prober(PEERS)
    for _ in range(START_ROUNDS):
        node.round()
    return node


def fail_probes(node, count):
    """Let the probes of the first peers fail, and hear from one other peer."""
    for key in node.keys[:count]:
        node.detection.accuse(key, node.now, "no answer")
    node.now += SECOND // 10
    node.receive(WITNESS)


def called(node):
    """Run a round, and return the peers that it pings although they are silent and unsuspected."""
    pinged = {peer for peer, message in node.round() if message.kind == Ask.PING}
    alive = {peer for peer in pinged if node.membership.state(node.keys[peer]) == State.ALIVE}
    return alive - {WITNESS}


def question(node, peer):
    return Claim(node.keys[peer], State.DEAD, 0, node.keys[peer])


def test_failed_probes_earn_a_limited_number_of_further_ones():
    node = prober()
    fail_probes(node, MANY_SUSPECTS)
    assert [len(called(node)) for _ in range(3)] == [MAX_PROBES, MAX_PROBES, 0]
    node.detection.accuse(node.keys[20], node.now, "no answer")
    assert len(called(node)) == PROBES_PER_FAILURE


def test_few_failures_start_no_roll_call():
    node = prober()
    fail_probes(node, MANY_SUSPECTS - 1)
    assert not called(node)


def test_node_that_hears_no_peer_adds_no_probes():
    node = prober()
    for key in node.keys[:MANY_SUSPECTS]:
        node.detection.accuse(key, node.now, "no answer")
    node.detection.note_sender(77, node.now + 1)  # an unknown sender cannot be probed
    assert not called(node) and not node.membership.has_witnesses


def test_unhealthy_node_probes_only_its_witnesses():
    node = prober()
    fail_probes(node, MANY_SUSPECTS)
    node.detection.awareness.worsen()
    assert not called(node)
    node.receive(WITNESS)
    assert called(node)


def test_witnesses_are_the_helpers_and_the_targets_of_echoes():
    node = prober()
    fail_probes(node, MANY_SUSPECTS)
    node.round()
    assert node.detection.helpers(node.keys[20], 3) == [node.keys[WITNESS]]
    assert node.detection.random_live_peers(4)[0] == node.address(WITNESS)


def test_claims_go_only_to_witnesses():
    node = prober()
    fail_probes(node, MANY_SUSPECTS)
    node.round()
    for peer in (20, WITNESS):
        node.detection.ping(node.keys[peer])
    node.detection.attach_claims()
    assert [len(message.claims) for _, message in node.sent()] == [0, MANY_SUSPECTS]


@pytest.mark.parametrize(("seconds_ago", "is_called"), [(40, False), (60, True)])
def test_queue_prevents_a_roll_call_for_a_while(seconds_ago, is_called):
    node = prober()
    node.congestion.controller.paths.note_peak(4 * SECOND, node.now)
    node.now += seconds_ago * SECOND
    fail_probes(node, MANY_SUSPECTS)
    assert bool(called(node)) is is_called


@pytest.mark.parametrize("milliseconds", [1200, 400])
def test_distance_does_not_prevent_a_roll_call(milliseconds):
    node = prober()
    key, round_trip = node.keys[WITNESS], milliseconds * SECOND // 1000
    for _ in range(3):
        node.congestion.controller.paths.record(key, round_trip, node.now)
    node.congestion.note_reply(key, round_trip, node.now)
    fail_probes(node, MANY_SUSPECTS)
    assert called(node)


@pytest.mark.parametrize(
    ("slow", "number", "is_called"), [(1, 1, True), (1, HEARSAY, False), (14, 1, False)]
)
def test_slow_lines_prevent_a_roll_call_only_if_they_are_guessed_or_common(slow, number, is_called):
    node = prober()
    for peer in range(10, 10 + slow):
        node.slow_down(peer, number=number)
    fail_probes(node, MANY_SUSPECTS)
    assert bool(called(node)) is is_called


def test_peer_stops_being_a_witness_after_ten_silent_rounds():
    node = prober()
    fail_probes(node, MAJORITY)
    for number in range(1, 13):
        node.round()
        assert node.membership.has_witnesses is (number <= 10)


def test_roll_call_of_a_majority_ends_nine_rounds_after_its_last_failed_probe():
    node = prober()
    fail_probes(node, MANY_SUSPECTS)
    for number in range(1, 12):
        node.receive(WITNESS)
        node.round()
        assert node.membership.has_witnesses is (number < 9)


@pytest.mark.parametrize(("accusers", "is_called"), [(1, True), (2, False)])
def test_refutation_of_a_confirmed_suspicion_ends_a_roll_call(accusers, is_called):
    node = prober()
    fail_probes(node, MANY_SUSPECTS + 1)
    node.round()
    if accusers == 2:
        node.receive(WITNESS, claims=(Claim(node.keys[0], State.SUSPECT, 0, node.keys[WITNESS]),))
    node.receive(WITNESS, claims=(Claim(node.keys[0], State.ALIVE, 1),))
    assert node.membership.has_witnesses is is_called
    assert bool(called(node)) is is_called


def test_witnesses_end_the_extra_time_that_a_jammed_line_gave_to_suspects():
    node = prober()
    fail_probes(node, MANY_SUSPECTS)
    usual = node.membership.deadline
    node.membership.extend_suspicions(lambda keys, now: dict.fromkeys(keys, 15), node.now)
    node.round()
    assert node.membership.deadline == usual

    node.membership.extend_suspicions(lambda keys, now: dict.fromkeys(keys, 15), node.now)
    node.now = usual
    fail_probes(node, MANY_SUSPECTS)
    node.round()
    assert (
        SUSPICION_SECONDS - 1 < (node.membership.deadline - node.now) / SECOND < SUSPICION_SECONDS
    )


@pytest.mark.parametrize(
    ("suspects", "subject", "has_round", "state"),
    [
        (MAJORITY, 0, True, State.DEAD),
        (MAJORITY, 0, False, State.SUSPECT),  # it has no witnesses yet
        (MAJORITY, MAJORITY, True, State.ALIVE),
        (MANY_SUSPECTS, 0, True, State.SUSPECT),
    ],
)
def test_only_a_minority_that_suspects_a_node_adopts_a_question(
    suspects, subject, has_round, state
):
    node = prober()
    fail_probes(node, suspects)
    if has_round:
        node.round()
    node.receive(WITNESS, claims=(question(node, subject),))
    assert node.membership.state(node.keys[subject]) == state


def test_question_about_a_live_node_causes_one_probe():
    node = prober()
    fail_probes(node, 1)
    node.receive(WITNESS, claims=(question(node, 20),))
    assert [called(node), called(node)] == [{20}, set()]


def test_minoritys_verdict_remains_a_question_until_the_node_has_refuted():
    node = prober()
    membership, key = node.membership, node.keys[0]
    fail_probes(node, MAJORITY)
    for seconds in (30, RECENTLY_DEPARTED_PERIODS + SELF_DOUBT_PERIODS):
        node.now += seconds * SECOND
        membership.expire(node.now)
    assert membership.sees_majority(node.now)
    assert membership.apply_claim(Claim(key, State.ALIVE, 0), node.now) == question(node, 0)

    membership.apply_claim(Claim(key, State.ALIVE, 1), node.now)
    membership.declare_dead(key, node.now, "its port is closed")
    assert membership.peer_state(key).to_claim(key).accuser == node.replica.key


@pytest.mark.parametrize("is_deaf", [True, False])
def test_verdict_is_a_question_if_the_node_has_heard_nobody_meanwhile(is_deaf):
    node = prober()
    key = node.keys[0]
    node.receive(WITNESS)
    node.now += SECOND
    node.detection.accuse(key, node.now, "no answer")
    if not is_deaf:
        node.receive(WITNESS)
    while node.membership.state(key) != State.DEAD:
        node.now += SECOND
        node.detection.wake(node.now)
    assert node.membership.sees_majority(node.now)
    assert (node.membership.peer_state(key).to_claim(key) == question(node, 0)) is is_deaf


@pytest.mark.parametrize("is_verdict", [True, False])
def test_mute_node_takes_back_its_verdicts_when_a_majority_has_missed_its_refutation(is_verdict):
    node = prober()
    membership, own, key, accuser = node.membership, node.replica.key, *node.keys[:2]
    membership.apply_claim(Claim(own, State.SUSPECT, 0, accuser), node.now)
    membership.declare_dead(key, node.now, "no answer")
    membership.apply_claim(Claim(own, State.DEAD, 0, accuser if is_verdict else own), node.now)
    assert (membership.peer_state(key).to_claim(key) == question(node, 0)) is is_verdict


@pytest.mark.parametrize("has_refuted", [False, True])
def test_metered_leaf_probes_a_server_that_two_polls_have_questioned(has_refuted):
    node = Prober(peers=WITNESS + 1, budget=10**7)
    assert node.receive(WITNESS, claims=(question(node, 0),)) == []
    assert node.receive(WITNESS, claims=(question(node, 0),)) == []
    node.now += node.replica.pace(node.replica.key)
    if has_refuted:
        node.receive(WITNESS, claims=(Claim(node.keys[0], State.ALIVE, 1),))
    sent = node.receive(WITNESS, claims=(question(node, 0),))
    assert (0 in dict(sent)) != has_refuted


def tree_cluster(count, seed):
    cluster = CoreCluster(count, seed, loss=0.02, strategy=STRATEGIES.load("tree"))
    cluster.run(20)
    return cluster


def time_mass_crash(seed):
    cluster = tree_cluster(24, seed)
    victims = cluster.live()[4:]
    cluster.crash(*victims)
    seconds = cluster.until(lambda: cluster.all_hold(State.DEAD, *victims), 35)
    assert {event.name for _, event in cluster.events(Died)} == set(victims)
    return seconds


def test_few_survivors_soon_know_of_all_crashes():
    """Single seeds take 11 to 29 s, so the tighter limit is for a mean."""
    assert mean(map(time_mass_crash, range(4))) <= 23


@pytest.mark.verify
@pytest.mark.parametrize("seconds", [10, 14, 70])
def test_minoritys_verdicts_do_not_reach_the_majority(seconds):
    cluster = tree_cluster(24, seconds)
    minority, majority = cluster.live()[:5], cluster.live()[5:]
    cluster.split(minority, majority)
    cluster.run(seconds)
    cluster.heal()
    cluster.run(30)
    assert cluster.well()
    deaths = {(observer, event.name) for observer, event in cluster.events(Died)}
    assert deaths and not [death for death in deaths if set(death) <= set(majority)]


@pytest.mark.verify
def test_crash_of_most_nodes_takes_less_than_three_times_as_long_to_detect_as_one():
    def detection_time(crashed):
        run = bare.run(
            quiet=True,
            nodes=60,
            duration="40 s",
            start="known",
            network={"latency": "20 ms", "loss": "5%"},
            workload={"kind": "synthetic"},
            detection={"detector": "swim"},
            faults=[{"kind": "crash", "at": "15 s", "nodes": crashed}],
            measure={"every": "5 s", "spread_origins": 1},
        )
        times = [row["seconds_to_all"] for row in run.db.query("SELECT * FROM failures")]
        assert all(times) and not run.detection["accused"]["death"]
        return max(times)

    assert detection_time("90%") < 3 * detection_time(1)
