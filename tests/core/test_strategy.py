"""Strategies: creation by name, recognition by their messages, and mixed clusters."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import cycle

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_core.config import STRATEGIES, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.metrics import BUILT_IN
from priomon_core.state.messages import Digest, Feedback, Pulse, Push, Summary
from priomon_core.state.replica import Replica
from priomon_core.state.table import Row
from priomon_core.state.update_log import Entries
from priomon_core.strategy import Strategy, create_strategy
from priomon_core.strategy import strategies_that_send as sent_by
from tests.support.lossy_network import Factory, LossyNetwork, LossyNode


def mixed(names: Sequence[str]) -> Factory:
    """Return a factory that creates these strategies in turn."""
    turn = cycle(names)
    return lambda replica, gossip: create_strategy(replica, replace(gossip, strategy=next(turn)))


@pytest.mark.parametrize("name", STRATEGIES.built_in)
def test_strategy_is_created_by_name(name: str) -> None:
    made: list[Strategy] = []

    def factory(replica: Replica, gossip: GossipSettings) -> Strategy:
        made.append(create_strategy(replica, gossip))
        return made[-1]

    LossyNetwork(1, factory, GossipSettings(strategy=name))
    classes = {"scuttlebutt": "Gossip", "rumor": "Rumor", "tree": "Tree"}
    assert [type(one).__name__ for one in made] == [classes[name]]


def test_unknown_strategy_is_refused() -> None:
    with pytest.raises(
        SettingError,
        match="strategy: expected scuttlebutt, rumor, tree or MODULE:CLASS, found 'gossip'",
    ):
        GossipSettings(strategy="gossip")


@settings(max_examples=40, deadline=None)
@given(
    st.lists(st.sampled_from([*STRATEGIES.built_in]), min_size=2, max_size=7),
    st.integers(0, 2**32),
    st.sampled_from([0.0, 0.2]),
    st.booleans(),
)
@pytest.mark.verify
def test_nodes_with_different_strategies_converge(
    names: list[str], seed: int, loss: float, rough: bool
) -> None:
    network = LossyNetwork(len(names), mixed(names), GossipSettings(), seed, loss, rough)
    for _ in range(8):
        network.publish_some()
        network.run(0.7)
    network.seconds_to_converge(120)


def test_single_node_with_another_strategy_stays_up_to_date() -> None:
    for lone, others in (
        ("scuttlebutt", "tree"),
        ("tree", "scuttlebutt"),
        ("rumor", "tree"),
        ("scuttlebutt", "rumor"),
    ):
        network = LossyNetwork(8, mixed([lone, *[others] * 7]), GossipSettings())
        network.seconds_to_converge(30)
        network.publish(network.living()[0], list(range(len(BUILT_IN))))
        network.publish(network.living()[5], list(range(len(BUILT_IN))))
        assert network.seconds_to_converge(30) <= 6, (lone, others)


class RecordingNetwork(LossyNetwork):
    """A network that records which strategies each message is attributed to."""

    def __init__(self, name: str) -> None:
        self.senders: list[tuple[str, ...]] = []
        super().__init__(6, create_strategy, GossipSettings(strategy=name), loss=0.2)

    def _flush(self, node: LossyNode) -> None:
        self.senders += (sent_by(message) for _, message in node.node.outbox)
        super()._flush(node)


@pytest.mark.parametrize("name", STRATEGIES.built_in)
def test_sent_messages_are_attributed_to_their_strategy(name: str) -> None:
    network = RecordingNetwork(name)
    for _ in range(8):
        network.publish_some()
        network.run(2)
    assert all(name in one for one in network.senders if one)
    assert name == "scuttlebutt" or (name,) in network.senders


def test_each_message_type_maps_to_the_strategies_that_send_it() -> None:
    def push(got: int = 0, begin: bool = False) -> Push:
        return Push(1, 2, 1, got, 0, False, Entries(0), 20, begin=begin)

    assert sent_by(push()) == ("rumor", "tree")
    assert (
        sent_by(push(got=1))
        == sent_by(push(begin=True))
        == sent_by(Summary(1, None, Pulse(1, 2, 3)))
        == ("tree",)
    )
    assert sent_by(Summary(1, None)) == sent_by(Feedback(1, 2, Row(0), 0)) == ("rumor",)
    assert sent_by(Summary(1, 5)) == ("rumor", "tree")
    assert sent_by(Digest(1, 0, 0, None, (2, 7), 9)) == ()
    assert sent_by(Digest(1, 0, 0, None, (2, 7), 9, probe=True)) == ("scuttlebutt",)
    assert sent_by(Digest(1, 0, 0, None, None, 9, probe=True)) == ()  # a greeting
