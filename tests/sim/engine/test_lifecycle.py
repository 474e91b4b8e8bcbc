"""A protocol has the same life with and without replicas, under every kind of fault."""

import pytest
from pydantic import TypeAdapter

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.scenario.faults import Faults
from tests.support import bare


class Diary(sim.Protocol):
    """Logs all that happens to it. Timers drive it, because each level draws its own rounds."""

    @sim.hook
    def setup(self):
        self.rounds = []
        self.log("setup")
        self.tick()

    @sim.hook
    def leaving(self):
        self.send(0, "goodbye", 10)

    def begin(self, peers):
        self.rounds.append(self.now)

    def tick(self):
        self.log("tick")
        peer = (self.me + 1) % self.cluster_size
        self.send(peer, "small", 10)
        self.send(peer, "large", 60_000)
        self.send(peer, "reliable", 3000, reliable=True)
        self.set_timer(0.3101 + self.me / 97, self.tick)

    def received(self, peer, message):
        self.log(message, peer)

    def log(self, *event):
        self.stable_storage.setdefault("log", []).append((*event, self.now, self.true_now))


class LeanDiary(Diary):
    has_replica = False


def run(protocol, *faults, **settings):
    """Run a protocol with faults of the node number 1, whose name depends on the level."""
    settings |= {"nodes": 3, "duration": "5 s", "gossip": {"strategy": protocol}}
    victim = bare.load(**settings).node_names()[1]
    faults = [{"at": "1.1 s", "nodes": victim, **fault} for fault in faults]
    return bare.run(faults=faults, keep_state=True, quiet=True, **settings)


def outcome(result):
    return result.lost, {me: node.stable_storage["log"] for me, node in result.state.items()}


FAULTS = {
    "crash": [{"kind": "crash", "back_after": "1 s"}],
    "leave": [{"kind": "leave", "back_after": "1 s"}],
    "restart": [{"kind": "crash"}, {"kind": "restart", "at": "3 s"}],
    "pause": [{"kind": "pause", "lasts": "2 s"}],
    "starve": [{"kind": "starve", "lasts": "3 s", "blocked": "700 ms", "running": "100 ms"}],
    "partition": [{"kind": "partition", "lasts": "2 s"}],
    "degrade": [{"kind": "degrade", "lasts": "2 s", "conditions": {"bandwidth": "1 Mbit/s"}}],
    # With `per_minute`, each level draws its own departures.
    "churn": [
        {
            "kind": "churn",
            "steady": False,
            "nodes": "all",
            "lifetime": {"kind": "exponential", "mean": "2 s"},
            "down": "500 ms",
        }
    ],
    "skew": [{"kind": "skew", "rate": 0.7}],
    "several": [
        {"kind": "pause", "lasts": "2 s"},
        {"kind": "skew", "at": "1.5 s", "rate": 1.3},
        {"kind": "leave", "at": "2 s", "back_after": "2 s"},
    ],
}


def test_every_kind_of_fault_is_covered():
    kinds = TypeAdapter(Faults).json_schema()["items"]["discriminator"]["mapping"]
    assert set(kinds) - {"spike", "join"} < set(FAULTS)  # these two need a replica


@pytest.mark.parametrize("kind", FAULTS)
@pytest.mark.parametrize("network", [{}, {"loss": "2%", "duplicate": "20%"}], ids=["ideal", "bad"])
def test_results_are_the_same_with_and_without_replicas(kind, network):
    lean = outcome(run(LeanDiary, *FAULTS[kind], network=network))
    assert lean == outcome(run(Diary, *FAULTS[kind], network=network))
    assert lean != outcome(run(LeanDiary, network=network))


@pytest.mark.parametrize("protocol", [Diary, LeanDiary])
def test_clock_that_slows_down_adds_no_round(protocol):
    rounds = run(protocol, *FAULTS["skew"], together=True).state[1].rounds
    assert rounds == [SECOND, 2 * SECOND, 3 * SECOND]


@pytest.mark.parametrize("protocol", [Diary, LeanDiary])
def test_stable_storage_belongs_to_one_node_and_survives_restarts_but_not_runs(protocol):
    for _ in range(2):
        _, logs = outcome(run(protocol, *FAULTS["crash"]))
        assert [sum(event[0] == "setup" for event in logs[me]) for me in range(3)] == [1, 2, 1]
