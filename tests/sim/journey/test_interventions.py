"""Removing what `why` blames shortens the delay by about as much as it says."""

from __future__ import annotations

from statistics import fmean

import pytest

import priomon_sim as sim
from priomon_sim.journey.model import Part, Wait
from priomon_sim.journey.stages import list_stages
from priomon_sim.scenario.stored_copies import PLAIN_SCUTTLEBUTT
from tests.sim.journey.test_causes import SECOND, follow, spike, tell, time_waiting

COMPLETE = {"kind": "complete"}
GOOD = {"latency": "20 ms"}


def fault(kind, nodes, **more):
    return {"kind": kind, "at": "20 s", "lasts": "3 s", "nodes": nodes, **more}


def follow_alarm(*faults, **settings):
    return follow(spike(), *faults, of="a", by="d", **{"duration": "32 s"} | settings)


def measure(reason, journeys):
    """Return the mean delay of some journeys, and the mean time of one or a set of reasons (s)."""
    reasons = reason if isinstance(reason, set) else {reason}
    blamed = [
        sum(s.end - s.start for s in list_stages(each) if reasons & {s.wait, s.part})
        for each in journeys
    ]
    return fmean(each.delay for each in journeys) / SECOND, fmean(blamed) / SECOND


def check_saving(reason, run, remedy, seeds=3, least=1.0, tolerance=0.25):
    """Compare the time that a remedy saves with the time that it takes away from `reason`."""
    delay, blamed = measure(reason, [run(seed) for seed in range(seeds)])
    new_delay, left = measure(reason, [remedy(seed) for seed in range(seeds)])

    assert blamed - left >= least
    assert delay - new_delay == pytest.approx(blamed - left, rel=tolerance)


@pytest.mark.parametrize(
    ("cause", "reason"),
    [
        (fault("partition", "a"), Wait.NO_PATH),
        (fault("partition", "c, d"), Wait.NO_PATH),
        (fault("pause", "a"), Wait.SENDER_DOWN),
        (fault("pause", "b"), Wait.RECEIVER_DOWN),
        (fault("pause", "d"), Wait.RECEIVER_DOWN),
        (fault("degrade", "d", conditions={"loss": "100%"}), Part.RECOVERING),
        (fault("degrade", "d", conditions={"latency": "2 s"}), Part.FLIGHT),
        ({"kind": "crash", "at": "20 s", "nodes": "d", "back_after": "3 s"}, Wait.RECEIVER_DOWN),
    ],
    ids=lambda value: f"{value['kind']} of {value['nodes']}" if isinstance(value, dict) else None,
)
def test_fault_costs_the_time_of_its_reason(cause, reason):
    check_saving(
        reason, lambda seed: follow_alarm(cause, seed=seed), lambda seed: follow_alarm(seed=seed)
    )


@pytest.mark.parametrize(
    ("reason", "before", "after", "least"),
    [
        (
            Part.SAMPLING,
            {"alarm_every": "3 s", "sample_every": "3 s"},
            {"alarm_every": "10 ms"},
            0.5,
        ),
        (Part.RECOVERING, {"network": GOOD | {"loss": "60%"}}, {}, 0.1),
        (Wait.QUEUE, {"network": GOOD | {"bandwidth": "16 kbit/s"}}, {}, 0.1),
    ],
    ids=["sampling", "loss", "queue"],
)
def test_setting_costs_the_time_of_its_reason(reason, before, after, least):
    check_saving(
        reason,
        lambda seed: follow_alarm(seed=seed, **before),
        lambda seed: follow_alarm(seed=seed, **after),
        least=least,
    )


def follow_gossip(seed, strategy, **gossip):
    settings = {"nodes": 10, "topology": COMPLETE, "duration": "32 s", "sample_every": "1 s"}
    gossip |= {"strategy": strategy}
    return follow(spike(node="node0"), of="node0", seed=seed, gossip=gossip, **settings)


def test_fanout_removes_the_time_of_not_being_chosen():
    check_saving(
        Wait.NOT_CHOSEN,
        lambda seed: follow_gossip(seed, "rumor", fanout=1),
        lambda seed: follow_gossip(seed, "rumor", fanout=9),
        least=0.5,
        tolerance=0.4,
    )


def test_wait_for_a_round_ends_with_the_nodes_own_round_and_not_with_its_answers():
    def run(seed, fanout):
        gossip = {"strategy": PLAIN_SCUTTLEBUTT, "fanout": fanout}
        settings = {"nodes": 10, "topology": COMPLETE, "duration": "28 s", "alarm_every": "50 ms"}
        return follow(spike(node="node0"), of="node0", seed=seed, gossip=gossip, **settings)

    assert [time_waiting(run(seed, 9), Wait.NOT_CHOSEN) for seed in range(3)] == [0, 0, 0]
    assert time_waiting(run(0, 1), Wait.NOT_CHOSEN) > 0


def test_node_that_was_not_chosen_is_named_with_the_sends_to_others():
    journeys = [follow_gossip(seed, "rumor", fanout=1) for seed in range(3)]

    assert all(time_waiting(each, Wait.ROUND) <= len(each.hops) * SECOND for each in journeys)
    assert any(
        "gossiped with other peers" in tell(j) and "sent the update" in tell(j) for j in journeys
    )


def test_shorter_period_removes_the_wait_for_rounds():
    def run(seed, period):
        gossip = {"strategy": PLAIN_SCUTTLEBUTT, "period": period}
        return follow(
            spike(), of="a", by="b", seed=seed, gossip=gossip, sample_every="1 s", duration="32 s"
        )

    check_saving(Wait.ROUND, lambda seed: run(seed, "8 s"), lambda seed: run(seed, "250 ms"))


def test_paused_root_makes_the_round_late():
    def run(*faults):
        return follow(spike(70, node="b"), *faults, of="b", by="c", duration="28 s")

    late, usual = run(fault("pause", "a", at="19 s", lasts="5 s")), run()

    assert time_waiting(late, Wait.ROUND) == SECOND
    assert late.delay - usual.delay >= time_waiting(late, Wait.LATE_ROUND) > 0


def test_budget_costs_the_time_of_its_reason():
    def run(seed, **shop):
        change = spike(70, node="office-0", at="60.1 s")
        groups = {"office": {"count": 3}, "shop": {"count": 1, **shop}}
        settings = {"groups": groups, "topology": COMPLETE, "duration": "3 min", "seed": seed}
        return follow(change, of="office-0", at=60.1, by="shop-0", **settings)

    check_saving(Wait.BUDGET, lambda seed: run(seed, data="50 MB/month"), run, seeds=2)


def test_two_faults_at_once_each_get_their_own_time():
    pause, cut = fault("pause", "a"), fault("partition", "d", lasts="6 s")
    both = follow_alarm(pause, cut)

    assert time_waiting(both, Wait.SENDER_DOWN) == pytest.approx(2.9 * SECOND)
    saved = both.delay - follow_alarm(pause).delay
    assert time_waiting(both, Wait.NO_PATH) == pytest.approx(saved, rel=0.05)
    assert "as a was paused or down" in tell(both)
    assert Part.RECOVERING not in {stage.part for stage in list_stages(both)}


def test_higher_priority_removes_the_time_of_the_filter():
    def run(seed, priority):
        steps = spike(60, "2 s", at="13.1 s"), spike(56)  # only a fluctuation is delayed
        metrics = {"memory": {"priority": priority, "bound": 2, "filter": "weighted"}}
        return follow(*steps, of="a", metrics=metrics, duration="90 s", seed=seed)

    check_saving(
        Part.FILTER, lambda seed: run(seed, "low"), lambda seed: run(seed, "high"), seeds=1
    )


def test_crash_of_an_inner_node_costs_the_time_without_a_link():
    def run(*faults):
        ring = {"kind": "graph", "edges": [["a", "b"], ["b", "c"], ["c", "d"], ["d", "a"]]}
        settings = {"topology": ring, "detection": {"detector": "swim"}}
        return follow(spike(), *faults, of="a", by="c", **settings)

    inner = run().names[run().hops[0].target]
    crash = {"kind": "crash", "at": "20 s", "nodes": inner}
    check_saving(Wait.NO_LINK, lambda seed: run(crash), lambda seed: run(), seeds=1)


class Hesitant(sim.Protocol):
    """Gossips only in every `every`-th round."""

    every: int = sim.parameter(1)
    rounds = 0

    def begin(self, peers):
        self.rounds += 1
        if self.rounds % self.every == 0:
            self.ask(peers[0])

    def asked(self, peer, known):
        self.tell(peer, known)
        self.fetch(peer, known)


def test_eager_protocol_removes_the_wait_for_the_protocol():
    def run(seed, every):
        gossip = {"strategy": f"{__name__}:Hesitant", "parameters": {"every": every}}
        return follow(spike(), of="a", by="b", gossip=gossip, seed=seed)

    check_saving(Wait.PROTOCOL, lambda seed: run(seed, 9), lambda seed: run(seed, 1))


def test_faster_line_removes_the_waits_for_a_slow_one():
    def run(seed, **line):
        settings = {"network": GOOD | line, "workload": {"kind": "synthetic", "every": "1 s"}}
        return follow(
            spike(70, at="40.1 s"), of="a", at=40.1, by="d", seed=seed, duration="70 s", **settings
        )

    # A line this slow also breaks links of the tree.
    waits = {Wait.SLOW_LINE, Wait.QUEUE, Wait.NO_LINK, Wait.CATCHING_UP}
    check_saving(waits, lambda seed: run(seed, bandwidth="2 kbit/s"), run, seeds=2, tolerance=0.05)


def test_alarm_that_travels_as_a_rumour_waits_for_no_round():
    journey = follow(spike(), of="a", by="b", gossip={"strategy": "scuttlebutt"}, duration="24 s")

    assert "a sends it to b (rumours)" in tell(journey)
    assert time_waiting(journey, Wait.ROUND) == 0
