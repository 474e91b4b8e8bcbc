"""The opt-in hooks of `Protocol`, stopping a run, and the state after it."""

import pytest

import priomon_sim as sim
from priomon_core.errors import SettingError
from tests.support import bare


class Greeter(sim.Protocol):
    @sim.hook
    def setup(self):
        self.started = self.now / 1e9
        self.heard = []
        if self.me:
            self.send(0, "hello", 8)

    def begin(self, peers):
        assert self.started <= self.now / 1e9

    def received(self, peer, message):
        self.heard.append((peer, message))

    @sim.hook
    def leaving(self):
        self.send(0, "bye", 8)

    @sim.hook
    def measure(self):
        return self.me, self.now

    @sim.hook
    def measure_cluster(self, reports):
        assert reports == {node: (node, self.now) for node in reports}
        self.record_value("absent", self.cluster_size - len(reports))


class LeanGreeter(Greeter):
    has_replica = False

    def leaving(self):  # inherits the mark
        super().leaving()


class ArrayGreeter(sim.ArrayProtocol):
    def begin(self, nodes, peers):
        pass

    def measure(self):
        self.record_value("absent", 0)


def run(protocol, **settings):
    settings = {"nodes": 4, "duration": "4 s", "measure": {"every": "1 s"}} | settings
    return bare.run(gossip={"strategy": protocol}, quiet=True, **settings)


def series(result):
    return list(result.db.execute("SELECT t, total FROM custom_sample WHERE measure = 'absent'"))


@pytest.mark.parametrize("protocol", [Greeter, LeanGreeter])
def test_hooks_follow_the_life_of_each_node(protocol):
    names = sim.load(nodes=4, duration=1, gossip={"strategy": protocol}).node_names()
    faults = [
        {"kind": "leave", "at": 1.5, "nodes": names[1]},
        {"kind": "crash", "at": 1.5, "back_after": 1, "nodes": names[2]},
    ]
    result = run(protocol, faults=faults, keep_state=True)
    assert {node: each.started for node, each in result.state.items()} == {0: 0, 2: 2.5, 3: 0}
    assert sorted(result.state[0].heard[:3]) == [(1, "hello"), (2, "hello"), (3, "hello")]
    assert result.state[0].heard[3:] == [(1, "bye"), (2, "hello")]
    assert series(result) == [(1, 0), (2, 2), (3, 1), (4, 1)]


class Unmarked(sim.Protocol):
    def begin(self, peers):
        self.setup()

    def setup(self):
        pass

    def measure(self):
        raise AssertionError


def test_method_that_may_lack_its_mark_gets_a_note_unless_the_class_calls_it():
    text = str(run(Unmarked))
    assert "did not call Unmarked.measure()" in text and "setup" not in text
    assert "Note" not in str(run(LeanGreeter))


def test_misspelled_hook_is_refused():
    def set_up(self):
        pass

    with pytest.raises(SettingError, match="set_up, expected one of setup"):
        sim.hook(set_up)


@pytest.mark.parametrize("protocol", [Greeter, LeanGreeter, ArrayGreeter])
@pytest.mark.parametrize(("at", "probes"), [(0, [0]), (1.5, [1, 1.5]), (2, [1, 2])])
@pytest.mark.parametrize("by", ["process", "protocol"])
def test_stopped_run_ends_at_once_with_one_last_probe(protocol, at, probes, by):
    def stop(env, cluster):
        if by == "protocol" and protocol is not ArrayGreeter:
            cluster.state[0].set_timer(at, cluster.state[0].stop_run)
        else:
            yield env.timeout(at)
            (cluster if by == "process" else cluster.state).stop_run()

    result = run(protocol, processes=[stop], faults=[{"kind": "crash", "at": 3, "nodes": 1}])
    assert (result.virtual_seconds, result.faults) == (at, 0)
    assert [time for time, _ in series(result)] == probes
    assert f" {at:g} s" in str(result)


def test_state_is_kept_only_on_request():
    with pytest.raises(AttributeError, match="keep_state=True"):
        _ = run(LeanGreeter).state
