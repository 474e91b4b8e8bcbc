"""Who may say that nodes are down: only a node that a majority answers."""

from __future__ import annotations

import pytest

from priomon_core.cluster.incidents import CUT_OFF, NotificationLog, live_keys
from priomon_core.cluster.members import RETURN_TIMEOUT_SECONDS
from priomon_core.cluster.outages import MAX_AWAY_NS, MAX_QUIET_PERIODS, Outages
from priomon_core.config import SECOND
from tests.core.cluster.test_members import Members
from tests.core.cluster.test_notifier import People, settled
from tests.support.core_cluster import CoreCluster


def test_a_node_that_was_just_cut_off_finds_no_majority() -> None:
    cluster = CoreCluster(7, loss=0.1)
    cluster.until(cluster.well, 60)
    cluster.split(["n0", "n1", "n2"], ["n3", "n4", "n5", "n6"])
    cluster.run(0.1)  # datagrams that were under way arrive
    since = cluster.now
    outages = {name: Outages(cluster.members[name].node) for name in ("n0", "n3")}
    for _ in range(4):
        confirmed = {
            name: each.confirm_majority(since, cluster.now) for name, each in outages.items()
        }
        cluster.run(0.25)
    # Not yet suspected.
    assert {name: each.evaluate(cluster.now)[CUT_OFF] for name, each in outages.items()} == {
        "n0": False,
        "n3": False,
    }
    assert confirmed == {"n0": False, "n3": True}


def test_a_roll_call_takes_a_second_on_a_bad_network() -> None:
    cluster = CoreCluster(20, loss=0.2)
    cluster.until(cluster.well, 60)
    cluster.crash("n1", "n2", "n3", "n4", "n5", "n6")
    outages, confirmed = Outages(cluster.members["n0"].node), 0
    for _ in range(20):
        since = cluster.now
        assert not outages.confirm_majority(since, since)
        cluster.run(1)
        confirmed += outages.confirm_majority(since, cluster.now)
    assert confirmed >= 18


@pytest.mark.parametrize("lasts", [2, 5, 30])
def test_a_node_is_silent_for_as_long_as_it_saw_no_majority(lasts: int) -> None:
    cluster = CoreCluster(7)
    cluster.until(cluster.well, 60)
    node = cluster.members["n0"].node
    outages, seen = Outages(node), []
    cluster.split(["n0"], [f"n{i}" for i in range(1, 7)])
    for _ in range(lasts + 60):
        cluster.run(1)
        seen.append((len(live_keys(node)) > 3, outages.evaluate(cluster.now)[CUT_OFF] is False))
        if [majority for majority, _ in seen].count(False) == lasts:
            cluster.heal()
    lost = sum(not majority for majority, _ in seen)
    silent = sum(majority and not judges for majority, judges in seen)
    assert lost >= lasts
    assert silent == min(lost, MAX_QUIET_PERIODS)


def test_people_do_not_hear_that_a_node_is_back_which_has_just_died_again() -> None:
    people = settled(9)
    people.cluster.crash("n5")
    people.run(40)
    people.cluster.start("n5", 2)
    notes = people.cluster.members[people.heard[0][1]].node.notes
    while NotificationLog(notes).announcer_of("down n5", people.cluster.now) is None:
        people.run(1)
    people.cluster.crash("n5")
    people.run(60)
    assert people.changes == [("down n5", True)]


def test_people_do_not_hear_that_a_node_is_down_which_answers() -> None:
    people = settled(5)
    # As if the far side of a healed partition had just said so.
    people.rules = lambda name: {"down n3": True}
    people.run(20)
    assert not people.changes


def test_nodes_that_left_do_not_count() -> None:
    people = settled(7)
    for name in ("n2", "n3", "n4", "n5"):
        people.cluster.leave(name)
    people.run(5)
    people.cluster.crash("n6")
    people.run(30)
    assert people.changes == [("down n6", True)]


def test_most_nodes_die_at_once_and_the_others_say_that_they_are_cut_off() -> None:
    people = settled(7)
    people.cluster.crash("n2", "n3", "n4", "n5")
    people.run(60)
    assert people.changes == [("cut-off", True)]


class Household(Members):
    """A cluster whose nodes keep a roll and tell people of outages."""

    def __init__(self, names: int) -> None:
        super().__init__(names)
        self.people = People(self.cluster)
        self.people.roll = self.rolls.__getitem__

    def run(self, seconds: int) -> None:
        for _ in range(seconds):
            super().run(1)
            self.people.ask()

    def restart(self, *names: str, generation: int) -> None:
        for name in names:
            self.cluster.crash(name)
            self.start(name, generation)


def test_nodes_that_came_back_count_again_before_people_know() -> None:
    house = Household(9)
    house.run(20)
    house.cluster.split(["n0", "n2", "n4", "n6"], ["n1", "n3", "n5", "n7", "n8"])
    house.run(40)
    house.cluster.heal()
    house.run(15)
    before = len(house.people.changes)
    inside = ["n1", "n3", "n5", "n7"]
    house.cluster.split(inside, ["n0", "n2", "n4", "n6", "n8"])
    house.run(40)
    # People know still that some are cut off.
    assert sorted(house.people.changes[before:]) == [(f"down {name}", True) for name in inside]


def test_people_hear_once_of_a_machine_that_does_not_come_back_after_a_power_cut() -> None:
    house = Household(4)
    house.run(20)
    house.cluster.crash("n0", "n1", "n2", "n3")
    house.cluster.run(3600)
    house.start("n0", generation=2)
    house.run(40)
    house.start("n1", generation=2)
    house.start("n2", generation=2)
    house.run(RETURN_TIMEOUT_SECONDS - 45)
    assert house.people.changes == [], "machines need different times to start"
    house.run(45)
    assert house.people.changes == [("down n3", True)]
    house.run(300)
    house.restart("n0", "n1", "n2", generation=3)
    house.run(300)
    assert house.people.changes == [("down n3", True)]
    house.start("n3", generation=3)
    house.run(100)
    assert house.people.changes == [("down n3", True), ("down n3", False)]


def test_the_few_that_come_back_after_a_power_cut_say_that_they_are_cut_off() -> None:
    house = Household(5)
    house.run(20)
    house.restart(*house.cluster.members, generation=2)
    house.cluster.crash("n2", "n3", "n4")
    house.run(RETURN_TIMEOUT_SECONDS - 10)
    assert house.people.changes == []
    house.run(60)
    assert house.people.changes == [("cut-off", True)]


def test_most_may_be_gone_for_long_when_the_others_restart() -> None:
    house = Household(7)
    house.run(20)
    for name in ("n3", "n4", "n5", "n6"):
        house.cluster.crash(name)
        house.run(60)
    house.run(300)
    told = len(house.people.changes)
    for name in ("n0", "n1", "n2"):
        house.restart(name, generation=2)
        house.run(60)
    assert told == len(house.people.changes) == 4


def test_a_goodbye_is_told_once_the_machine_has_been_away_for_long() -> None:
    house = Household(4)
    house.run(20)
    house.cluster.leave("n3")
    house.run(MAX_AWAY_NS // SECOND - 5)
    assert house.people.changes == []
    house.run(30)
    assert house.people.changes == [("down n3", True)]
    house.rolls["n1"].remove("n3", house.cluster.now)
    house.run(100)
    assert house.people.changes == [("down n3", True), ("down n3", False)]
