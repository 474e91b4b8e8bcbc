"""A protocol's own names and mistakes work, or get an error that names them."""

import sys

import numpy as np
import pytest

import priomon_sim as sim
from priomon_core.config import NEVER, SECOND
from priomon_core.errors import SettingError
from priomon_core.repair import Scuttlebutt
from tests.support import bare


class Lean(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        self.send(peers[0], "hello", 10)

    def received(self, peer, message):
        self.count_event("arrived")


class Full(Lean):
    has_replica = True

    def begin(self, peers):
        self.ask(peers[0])
        self.push(peers[0], [self.me])
        super().begin(peers)

    def asked(self, peer, known):
        self.tell(peer, known)
        self.fetch(peer, known)


@pytest.fixture
def run(monkeypatch):
    """Return a function that runs a subclass of `base` that has `members`."""

    def run(base, /, **members):
        subclass = type("Mine", (base,), {"__module__": __name__, **members})
        monkeypatch.setattr(sys.modules[__name__], "Mine", subclass, raising=False)
        swim = {"detection": {"detector": "swim"}} if base is Full else {}
        gossip = {"strategy": subclass}
        return bare.run(nodes=3, duration="3 s", gossip=gossip, keep_state=True, quiet=True, **swim)

    return run


def assigning(**attributes):
    @sim.hook
    def setup(self):
        for name, value in attributes.items():
            setattr(self, name, value)

    return setup


ENGINE_NAMES = """deadline replica settings silent choose departed guests round step flush receive
    greet request published is_stable send_digest watch_roster begin received asked pushed _limit
    _cursor _partners _settling _stable_rounds"""


@pytest.mark.parametrize("base", [Full, Lean])
@pytest.mark.parametrize("value", [3, 2.5, None, []])
def test_protocol_may_keep_its_own_data_under_the_engines_names(run, base, value):
    own = dict.fromkeys(ENGINE_NAMES.split() + ["outbox"] * (base is Lean), value)
    expected, found = run(base), run(base, setup=assigning(**own))
    assert found.trace_hash == expected.trace_hash
    assert found.custom_measures == expected.custom_measures
    assert all(getattr(found.state[0], name) is value for name in own)


def test_type_error_inside_a_method_is_raised_without_a_second_call(run):
    calls = []
    with pytest.raises(TypeError, match="NoneType"):
        run(Lean, received=lambda self, peer, message: calls.append(peer) + 1)
    assert len(calls) == 1


def test_class_attributes_keep_their_values(run):
    own = dict.fromkeys([*ENGINE_NAMES.split(), "outbox"], 3)
    found = run(Full, **own)
    assert found.trace_hash == run(Full).trace_hash
    assert {name: getattr(found.state[0], name) for name in own} == own


def test_array_protocol_may_keep_an_array_called_received(run):
    found = run(
        sim.ArrayProtocol,
        setup=assigning(received=np.zeros(3)),
        begin=lambda self, nodes, peers: self.send(nodes, peers, size=8),
        received=lambda self, nodes, peers: np.add.at(self.received, nodes, 1),
    )
    assert found.state.received.sum() >= 9


@pytest.mark.parametrize("base", [Full, Lean])
@pytest.mark.parametrize("reliable", [False, True])
@pytest.mark.parametrize(
    ("peer", "size", "error"),
    [
        *((peer, 1, "found the peer .* 0 to 2") for peer in (-1, 3, 2**30, 2**160, None, "1")),
        *((1, size, "found the size") for size in (-1, 2**63, float("nan"), "1 kB")),
    ],
)
def test_wrong_peer_or_size_is_named(run, base, reliable, peer, size, error):
    with pytest.raises(SettingError, match=error):
        run(base, begin=lambda self, peers: self.send(peer, "hello", size, reliable))


def test_peers_and_sizes_may_be_other_kinds_of_numbers(run):
    found = run(Lean, begin=lambda self, peers: self.send(np.int32(peers[0]), "hello", 10.0))
    assert found.trace_hash == run(Lean).trace_hash


def answer_longer_digest(self, peer, known):
    known.count += 1000
    self.fetch(peer, known)


@sim.hook
def measure_cluster(self, reports):
    self.ask(0)


@pytest.mark.parametrize(
    ("base", "members", "error"),
    [
        (Full, {"setup": assigning(outbox=[])}, "Mine.outbox was replaced"),
        (Full, {"setup": assigning(outbox={})}, "Mine.outbox was replaced"),
        (Full, {"begin": lambda self, _: self.outbox.append((1, None))}, "Mine.outbox contains"),
        (Full, {"setup": assigning(deadline=3), "flush": lambda *_: None}, "Mine.deadline stays"),
        (Full, {"step": lambda self, peer: None}, r"Mine.step\(\) returned None"),
        (Full, {"begin": lambda self, _: self.ask(-1)}, "found the peer -1"),
        (Full, {"begin": lambda self, _: self.push(99, [0])}, "found the peer 99"),
        (Full, {"begin": lambda self, _: self.tell(1, None)}, "argument `known`"),
        (Full, {"asked": answer_longer_digest}, "argument `known`"),
        (Full, {"measure_cluster": measure_cluster}, r"ask\(\) needs a replica"),
        (Full, {"__init__": lambda *_: None}, r"must call super\(\).__init__"),
        (Lean, {"begin": lambda self, peers: self.send_digest(peers)}, "needs a replica"),
        (Scuttlebutt, {"round": lambda self, *_: self.send_digest([-1])}, "found the peer -1"),
    ],
)
def test_mistake_is_named(run, base, members, error):
    with pytest.raises(SettingError, match=error):
        run(base, **members)


def test_strategy_that_replaces_its_outbox_gets_a_warning(run):
    def round(self, peers, now):
        Scuttlebutt.round(self, peers, now)
        self.outbox = self.outbox[:1]

    with pytest.warns(RuntimeWarning, match="Mine.outbox was replaced"):
        run(Scuttlebutt, round=round)


def test_protocol_may_hold_messages_back_with_outbox_and_deadline(run):
    delays = []

    def begin(self, peers):
        outbox, self.outbox = self.outbox, []
        Full.begin(self, peers)
        self.held, self.outbox = self.outbox, outbox
        self.began, self.deadline = self.now, self.now + SECOND // 10

    def flush(self, now):
        delays.append((now - self.began, len(self.held)))
        self.outbox += self.held
        self.deadline = NEVER

    assert run(Full, begin=begin, flush=flush).coverage_final == 1
    assert set(delays) == {(SECOND // 10, 3)}


def test_protocol_may_use_the_members_of_scuttlebutt_directly(run):
    found = run(
        Full,
        round=lambda self, peers, now: Scuttlebutt.round(self, self.choose(), now),
        receive=lambda self, *arguments: Scuttlebutt.receive(self, *arguments),
    )
    assert found.coverage_final == 1
