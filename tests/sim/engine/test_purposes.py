"""The traffic by purpose sums to the traffic, and counts users' messages by their class."""

from collections import defaultdict
from enum import Enum, Flag
from typing import NamedTuple

import pytest

import priomon_sim as sim
from priomon_core.config import SEAL_OVERHEAD
from priomon_core.traffic_ledger import MAX_OWN_PURPOSES
from priomon_core.wire.codec import Codec
from priomon_sim.invariants.fuzz import random_scenario
from priomon_sim.runner.building.replicas import build_simulation
from tests.support import bare
from tests.support.wire_recount import MERGED, WireRecount

SLOW = {"bandwidth": "8 kbit/s", "queue": "2 kB"}
FLEET = {
    "defaults": "agent",
    "groups": {
        "office": {"count": 4},
        "shops": {"count": 3, "loss": "10%", "bandwidth": "8 kbit/s", "reaches": "office"},
        "homes": {"count": 2, "nat": "each", "data": "500 MB/month"},
    },
    "faults": [{"kind": "crash", "at": 30, "nodes": "1 of shops", "back_after": 10}],
}
CASES = {
    "fleet": FLEET,
    "queue drains after a crash in the warm-up": {
        "groups": {"slow": {"count": 4, "bandwidth": "1 kbit/s"}, "fast": {"count": 2}},
        "gossip": {"strategy": "scuttlebutt", "fanout": 3, "period": 0.2},
        "measure": {"after": 10},
        "faults": [{"kind": "crash", "at": 9.9, "nodes": "1 of slow"}],
    },
    "rumor": {"nodes": 8, "gossip": {"strategy": "rumor"}, "network": SLOW},
    "demon": {"nodes": 4, "gossip": {"strategy": "demon"}, "network": {"loss": "20%"}},
    "demon on slow lines": {"nodes": 4, "gossip": {"strategy": "demon"}, "network": SLOW}
    | bare.UNCHECKED,
}


def run(**settings):
    return bare.run(quiet=True, **settings)


def check_sums(result):
    summary = result.summary
    parts = summary["traffic_by_purpose"].values()
    for key in ("bytes", "messages"):
        total = sum(each[f"{key}_per_second"] for each in parts)
        assert total == pytest.approx(summary[f"{key}_per_node_per_second"], rel=1e-12)
    assert all(0 <= each["header_bytes_per_second"] <= each["bytes_per_second"] for each in parts)

    groups = {row["group_name"]: row for row in result.db["node_groups"].rows}
    expected = {name: row["bytes_sent_per_second"] for name, row in groups.items()}
    found = defaultdict(float)
    for row in result.db["traffic_by_purpose"].rows:
        found[row["group_name"]] += row["bytes_sent_per_second"]
    assert found == pytest.approx(expected or {None: summary["bytes_per_node_per_second"]}, 1e-12)

    sent = dict(result.db.execute("SELECT t, bytes_sent FROM sample"))
    split = dict(result.db.execute("SELECT t, sum(bytes_sent) FROM purpose_sample GROUP BY t"))
    assert max(sent) in split and split.items() <= sent.items()


@pytest.mark.parametrize("case", CASES)
def test_parts_sum_to_the_traffic(case):
    check_sums(run(duration=60, **CASES[case]))


@pytest.mark.verify
@pytest.mark.parametrize("seed", range(40))
def test_parts_sum_to_the_traffic_of_a_random_scenario(seed):
    check_sums(run(**random_scenario(seed) | {"duration": "130 s"}))


def test_relay_counts_what_it_forwards_as_relaying():
    groups = run(duration=60, **FLEET).summary["node_groups"]
    relays = [name for name, each in groups.items() if "relaying" in each["traffic_by_purpose"]]
    assert relays == ["office"]


class Kind(Enum):
    VOTE = 1


class Ballot(NamedTuple):
    name: str


class Talker(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        for message, size in self.messages():
            self.send(peers[0], message, size, reliable=message == "safe")

    def messages(self):
        tagged = [(("ping", 1), 10), ("ping", 10), ((Kind.VOTE, 2), 30), ("safe", 100)]
        return [*tagged, (Ballot("x"), 40), ((1.5, 2), 50), ((), 50), (None, 0)]

    def received(self, peer, message):
        pass


class TalkerWithReplica(Talker):
    has_replica = True


@pytest.mark.essential
@pytest.mark.parametrize("protocol", [Talker, TalkerWithReplica])
def test_messages_of_a_protocol_count_by_class_or_tag(protocol):
    result = run(nodes=3, duration=4, gossip={"strategy": protocol})
    check_sums(result)
    sizes = {
        name: each["bytes_per_second"] / each["messages_per_second"] - 28
        for name, each in result.summary["traffic_by_purpose"].items()
    }
    expected = {"ping": 10, "VOTE": 30, "safe": 100, "Ballot": 40, "tuple": 50, "None": 0}
    assert sizes == pytest.approx(expected)


class Unhashable(Enum):
    ODD = 1
    __hash__ = None


class Flags(Flag):
    URGENT = 1


class ComparesClasses(type):
    __hash__ = None


class Record(metaclass=ComparesClasses):
    pass


@pytest.mark.parametrize(
    ("message", "purpose"),
    [
        (Unhashable.ODD, "ODD"),
        ((Unhashable.ODD, []), "ODD"),
        (Record(), "Record"),
        (Flags(0), "Flags"),
        ("a\udc80\0\nb", "a???b"),
        ("x" * 5000, "x" * 37 + "..."),
    ],
    ids=["enum", "tuple", "metaclass", "flag", "unprintable", "long"],
)
def test_any_message_has_a_purpose_that_can_be_stored_and_shown(monkeypatch, message, purpose):
    monkeypatch.setattr(Talker, "messages", lambda _: [(message, 10)])
    result = run(nodes=2, duration=2, gossip={"strategy": Talker})
    check_sums(result)
    assert [*result.summary["traffic_by_purpose"]] == [purpose]


class Flooder(Talker):
    def messages(self):
        return [("kept", 472), ("dropped", 972)]


def test_bytes_that_stay_in_the_uplink_are_taken_from_their_own_purpose():
    # The queue takes the first message of each round, which then needs half a second.
    network = {"bandwidth": "8 kbit/s", "queue": "1.2 kB"}
    result = run(
        nodes=2, duration=1.25, together=True, gossip={"strategy": Flooder}, network=network
    )
    parts = result.summary["traffic_by_purpose"]
    assert [*parts["kept"].values()] == pytest.approx([1 / 1.25, 250 / 1.25, 28 / 1.25])
    assert [*parts["dropped"].values()] == pytest.approx([1 / 1.25, 0, 0])


class Chatterbox(Talker):
    def messages(self):
        return [(f"kind {number}", 1) for number in range(MAX_OWN_PURPOSES + 2)]


def test_kinds_beyond_the_limit_count_as_other():
    result = run(nodes=2, duration=2, gossip={"strategy": Chatterbox})
    check_sums(result)
    rates = {k: v["bytes_per_second"] for k, v in result.summary["traffic_by_purpose"].items()}
    assert len(rates) == MAX_OWN_PURPOSES + 1
    assert rates["other"] == pytest.approx(2 * rates["kind 0"])


@pytest.mark.essential
def test_array_protocol_has_one_row():
    result = run(nodes=50, duration=5, gossip={"strategy": "priomon_sim.protocols.rumours:Push"})
    check_sums(result)
    assert [*result.summary["traffic_by_purpose"]] == ["messages"]


class Silent(Talker):
    def messages(self):
        return []


def test_run_without_traffic_has_no_parts_and_can_be_plotted(tmp_path):
    result = run(nodes=2, duration=2, gossip={"strategy": Silent})
    assert result.summary["traffic_by_purpose"] == {}
    result.plot("traffic_by_purpose").save(tmp_path / "bars.svg")
    result.plot("purpose_over_time").save(tmp_path / "time.svg")
    assert "No node has sent anything" in (tmp_path / "time.svg").read_text("utf-8")


@pytest.mark.essential
@pytest.mark.parametrize("strategy", ["tree", "rumor", "scuttlebutt"])
def test_each_part_equals_a_recount_of_the_encoded_datagrams(strategy):
    scenario = sim.load(
        nodes=8,
        duration=40,
        defaults="agent",
        gossip={"strategy": strategy},
        # With a constant latency, two requests can arrive at once. Their resends look like copies.
        network={"loss": "20%", "latency": {"kind": "uniform", "low": 0.02, "high": 0.04}},
        metrics={"memory": {"priority": "critical"}},
        faults=[{"kind": "crash", "at": 20, "nodes": 1}],
    )
    driver, codec, recount = build_simulation(scenario).driver, Codec("test"), WireRecount()
    peers = []

    def on_send(node, message, now):
        peers[:] = peers or [peer for peer, _ in driver.nodes[node].outbox]
        payload = codec.encode(message, driver.nodes[node].replica, now)
        recount.add((node, peers.pop(0)), now, payload, len(payload) + 28 + SEAL_OVERHEAD)

    driver.on_send = on_send
    driver.clock.run_to(scenario.duration)
    ledger = {name: size for (_, name), (_, size, _) in driver.transport.count_by_purpose().items()}
    recount.check(ledger)
    assert strategy != "tree" or set(MERGED) | {"resends", "repair"} <= set(ledger)


@pytest.mark.parametrize(
    ("priority", "purposes"),
    [
        ("critical", {"critical updates", "copies of critical updates"}),
        ("high", {"routine updates", "copies of high updates"}),
        ("medium", {"routine updates"}),
    ],
)
def test_updates_and_their_copies_count_by_the_priority_of_the_only_metric(priority, purposes):
    metrics = {name: {"enabled": False} for name in ("memory", "network", "storage")}
    result = run(
        nodes=6,
        duration=40,
        start="known",
        network={"loss": "20%"},
        metrics=metrics | {"cpu": {"priority": priority, "alarm": "none"}},
    )
    assert set(MERGED) & set(result.summary["traffic_by_purpose"]) == purposes
