"""Lossy links repeat critical updates, and long links do not resend what is still in flight."""

import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN, Metric, Priority
from priomon_core.state.description import THIS_RELEASE, UNKNOWN_RELEASE
from priomon_core.state.messages import Push
from priomon_core.tree import Tree
from priomon_core.tree.redundancy import Redundancy
from tests.support.core_cluster import CoreCluster
from tests.support.lone_tree import LoneTree
from tests.support.lossy_network import CRITICAL, METRICS, LossyNetwork

LOSSY_NS = 30 * SECOND


def pair(losses, metrics=None):
    """Return a network of two nodes whose link has just lost datagrams, and one of the nodes."""
    network = LossyNetwork(0, Tree, GossipSettings())
    options = {} if metrics is None else {"metrics": metrics}
    member = network.start("n0", **options)
    network.start("n1", **options)
    network.run(20)
    (link,) = member.node.strategy.links.values()
    for _ in range(losses):
        link.note_loss(network.now)
        link.lossy_until = network.now + LOSSY_NS
    return network, member


def pushes_for(network, member, metric):
    network.sent.clear()
    network.publish(member, [metric])
    return len(network.sent)


@pytest.mark.parametrize(("losses", "pushes"), [(0, 1), (1, 2), (2, 3), (9, 3)])
def test_critical_update_is_repeated_once_per_recent_loss(losses, pushes):
    network, member = pair(losses)
    assert pushes_for(network, member, CRITICAL) == pushes


@pytest.mark.parametrize(
    ("priority", "loss", "has_queue", "pushes"),
    [
        (Priority.HIGH, 0.3, False, 2),
        (Priority.HIGH, 0.01, False, 1),
        (Priority.HIGH, 0.3, True, 1),
        (Priority.MEDIUM, 0.3, False, 1),
    ],
)
def test_high_priority_update_goes_up_twice_under_heavy_loss_without_a_queue(
    priority, loss, has_queue, pushes
):
    network, _ = pair(2, [Metric("cpu", "%", 5.0, priority=priority), *BUILT_IN[1:]])
    root, member = sorted(network.living(), key=lambda each: each.identity.key)
    network.random.seed(4)  # so that the start does not decide which datagrams are lost
    for network.loss in [loss] * 80 + [0] * 5:
        network.publish(member, [0])
        network.run(1)
    network.run(2)
    if has_queue:
        member.node.congestion.controller.back_off(2 * SECOND, network.now)
    network.run(1)
    peer = root.replica
    before = peer.delivered
    network.publish(member, [0])
    network.run(5)
    assert peer.delivered - before == pushes


def test_heavy_loss_is_forgotten_after_a_time_without_any():
    network, _ = pair(0, [Metric("cpu", "%", 5.0, priority=Priority.HIGH), *BUILT_IN[1:]])
    root, member = sorted(network.living(), key=lambda each: each.identity.key)
    for network.loss in [0.3] * 80 + [0] * 130:
        network.publish(member, [0])
        network.run(1)
    (link,) = member.node.strategy.links.values()
    link.note_loss(network.now)
    network.run(1)
    before = root.replica.delivered
    network.publish(member, [0])
    network.run(5)
    assert root.replica.delivered - before == 1


def test_alarm_is_repeated_and_an_ordinary_update_of_the_same_metric_is_not():
    network, member = pair(2, [Metric("cpu", "%", 5.0, alarm=90.0), *BUILT_IN[1:]])

    def pushes_with_updates(level):
        outbox = member.node.outbox
        member.replica.publish([(0, level)], network.now)
        member.node.strategy.published(network.now)
        member.node.strategy.flush(network.now)
        count = sum(isinstance(push, Push) and push.entries.count > 0 for _, push in outbox)
        outbox.clear()
        return count

    is_above = member.replica.values.changes(member.replica.own, 0, 1)[0][1] > 180
    assert pushes_with_updates(250 if is_above else 20) == 1
    assert pushes_with_updates(20 if is_above else 250) == 3


def test_link_stops_repeating_when_the_loss_has_ended():
    network, member = pair(2)
    network.run(120)
    assert pushes_for(network, member, CRITICAL) == 1


def test_copies_are_limited_when_critical_updates_are_frequent():
    network, member = pair(2)
    assert sum(pushes_for(network, member, CRITICAL) for _ in range(100)) == (100 + 32)


@pytest.mark.parametrize(("resent_every", "is_paused"), [(2, True), (3, True), (10, False)])
def test_copies_pause_if_many_critical_pushes_are_still_resent(resent_every, is_paused):
    redundancy = Redundancy()
    for number in range(200):
        if redundancy.allows_critical_copies(0):
            redundancy.note_critical_push(number % resent_every == 0, 0)
    assert redundancy.allows_critical_copies(119 * SECOND) != is_paused
    assert redundancy.allows_critical_copies(120 * SECOND)


def test_retransmissions_of_critical_pushes_pause_the_copies():
    network, member = pair(2)
    network.random.seed(1)
    network.loss = 0.7
    for _ in range(60):
        network.publish(member, [CRITICAL])
        network.run(1)
    network.loss = 0
    network.run(30)
    (link,) = member.node.strategy.links.values()
    link.note_loss(network.now)
    assert pushes_for(network, member, CRITICAL) == 1


def test_critical_updates_rarely_wait_for_a_retransmission_at_20_percent_loss():
    network = LossyNetwork(12, Tree, GossipSettings(), seed=1, loss=0.2)
    for _ in range(30):
        network.publish_some()
        network.run(1)
    arrivals = []
    for member in network.living() * 2:
        network.publish(member, [CRITICAL])
        network.run(0.2)  # ten hops
        version = member.replica.versions[member.replica.own]
        for other in network.living():
            arrivals.append(
                other.replica.versions[other.replica.known(member.replica.key)] == version
            )
        network.run(0.8)
    assert sum(arrivals) > 0.9 * len(arrivals)


@pytest.mark.parametrize(("loss", "copies"), [(0.0, 1), (0.2, 3)])
def test_incident_is_repeated_in_a_small_cluster_with_packet_loss(loss, copies):
    cluster = CoreCluster(2, loss=loss, strategy=Tree)
    node = cluster.members["n0"].node
    node.stores.config.put({"rule": "on"}, cluster.now, None)
    for _ in range(40):
        cluster.sample(cluster.members["n0"])
        cluster.run(1)
    node.stores.incidents.put({"down n1": "firing"}, cluster.now, 60 * SECOND)
    assert len(node.outbox) == copies


@pytest.mark.parametrize("seed", [1, 3, 4])
def test_pushes_in_flight_over_a_long_link_are_not_resent(seed):
    network = LossyNetwork(6, Tree, GossipSettings(repair=1000), seed)
    network.delay = lambda source, target: 4 * SECOND // 10

    def count_duplicates(rounds):
        for _ in range(rounds):
            for member in network.living():
                network.publish(member, [0])
            network.run(1)
        return sum(member.replica.delivered - member.replica.useful for member in network.living())

    while_starting = count_duplicates(40)
    assert count_duplicates(20) == while_starting


def test_hub_of_a_star_answers_each_node_a_few_times_per_round():
    network = LossyNetwork(12, Tree, GossipSettings())
    hub, *rim = network.living()
    for member in rim:
        member.node.peers = [hub.identity.address]
    network.run(20)
    network.sent.clear()
    network.run(10)
    assert network.converged()
    assert len(network.sent) < 4 * 10 * len(rim)


def busy_lossy_chain():
    """Return four nodes in a row, whose links count as lossy and time out after 0.3 s."""
    network = LossyNetwork(4, Tree, GossipSettings())
    network.delay = lambda source, target: SECOND // 10
    members = network.living()
    for index, member in enumerate(members):
        beside = members[max(index - 1, 0) : index] + members[index + 1 : index + 2]
        member.node.peers = [other.identity.address for other in beside]
    for _ in range(30):
        for member in members:
            network.publish(member, [0])
            for link in member.node.strategy.links.values():
                link.lossy_until = network.now + LOSSY_NS
        network.run(1)
    return network


def test_checks_for_lost_pushes_do_not_delay_the_push_of_a_round():
    network = busy_lossy_chain()
    for member in network.living():
        network.run((member.node.round_due - network.now) / SECOND - 0.001)
        network.publish(member, [0])
        network.run(0.11)
        version = member.replica.versions[member.replica.own]
        informed = [m for m in network.living() if m.versions()[member.replica.key] == version]
        assert len(informed) > 1
        network.run(1)


def test_node_wakes_when_an_acknowledgement_is_overdue():
    network = busy_lossy_chain()
    tree = network.living()[1].node.strategy
    tree.flush(network.now)
    link = next(iter(tree.links.values()))
    link.wants_ack, link.acked = True, link.sent - 1
    link.sent_at = network.now - link.ack_timeout + 1000
    tree.flush(network.now)
    assert tree.deadline == network.now + 1000


@pytest.mark.parametrize(("age", "pushes"), [(0, 3), (11, 1)])
def test_resends_over_a_new_link_do_not_pause_the_copies(age, pushes):
    node = LoneTree()
    node.add_child(1)
    node.times_of(1, "updates", age, lambda: node.push(1))
    for _ in range(12):
        node.publish(0)
        for _ in range(2):
            node.now += SECOND // 5
            node.push(1, got=node.tree.links[1].sent, asks=True)
        node.push(1)
        node.run(0.01)
    node.times_of(1, "updates", 2, lambda: node.push(1))
    assert node.publish(0).count((1, "updates")) == pushes


class WideNetwork(LossyNetwork):
    """Nodes with so many metrics that two updates make a push too large for copies."""

    metrics = (*METRICS, *(Metric(f"m{number}", "B", 1.0) for number in range(50)))
    max_bytes = 2000

    def publish(self, member, metrics):
        """Publish without telling the strategy, so that even a critical update joins the round."""
        changes = [(metric, self.random.randrange(1 << 30)) for metric in metrics]
        member.replica.publish(changes, self.now)
        versions = self.history[member.identity.key]
        versions.append({**(versions[-1] if versions else {}), **dict(changes)})

    def _arrive(self, target, source, payload):
        if len(payload) <= self.max_bytes:
            super()._arrive(target, source, payload)


@pytest.mark.parametrize("release", [THIS_RELEASE, UNKNOWN_RELEASE])
def test_critical_update_survives_the_loss_of_a_large_push(release):
    network = WideNetwork(0, Tree, GossipSettings(repair=1000))
    members = [network.start(f"n{i}", 1, network.metrics, release) for i in range(4)]
    root, leaf, *busy = sorted(members, key=lambda each: each.identity.key)
    for member in (leaf, *busy):
        member.node.peers = [root.identity.address]
    network.run(20)
    network.run((root.node.round_due - network.now) / SECOND + 0.1)
    for member in busy:
        network.publish(member, range(CRITICAL + 1, len(network.metrics)))
    network.run((root.node.round_due - network.now) / SECOND - 0.001)
    assert [root.versions()[each.identity.key] for each in busy] == [2, 2]

    root.node.strategy.links[leaf.identity.address].note_loss(network.now)
    network.publish(root, [CRITICAL])
    network.max_bytes = 256
    network.run(0.03)
    assert [leaf.versions()[each.identity.key] for each in (root, *busy)] == [2, 1, 1]
    network.max_bytes = 2000
    assert network.seconds_to_converge(10) <= 3  # the copy does not hide the gap
