"""Tests the choice of a clock, and its effect on the stores of a node and of its peers."""

import pytest

from priomon_core.config import SECOND
from priomon_core.shared.clock import MAX_READING_AGE_NS, ClusterClock, Reading, Trust
from priomon_core.shared.entry import FOREVER, Entry
from tests.core.shared.test_registry import config_texts, running, stores_of

NOON = 1_800_000_000
HOUR = 3600
YEAR = 365 * 24 * HOUR
SUSPECT, NEW, STEADY = Trust


def booted(error, *peers):
    """Return the clock of a node that was off for two hours, and has heard these peers."""
    clock = ClusterClock((NOON + error) * SECOND, 0, (NOON - 2 * HOUR) * SECOND)
    for number, (peer_error, trust) in enumerate(peers):
        clock.hear(Reading(f"n{number}", (NOON + peer_error) * SECOND, trust, 0))
    return clock


def error_of(offset):
    return offset // SECOND - NOON


@pytest.mark.parametrize(
    ("own", "peers", "believed", "reported"),
    [
        pytest.param(20, [(0, STEADY)], 20, 0, id="clocks agree"),
        pytest.param(HOUR, [(0, STEADY)], 0, HOUR, id="a peer has stayed up"),
        pytest.param(YEAR, [(0, NEW)], 0, YEAR, id="own clock has leapt"),
        pytest.param(-YEAR, [(0, NEW)], 0, -YEAR, id="own clock has gone back"),
        pytest.param(0, [(YEAR, SUSPECT)], 0, 0, id="the peer's clock has leapt"),
        pytest.param(0, [(HOUR, STEADY), (0, NEW)], 0, 0, id="two against a steady one"),
        pytest.param(0, [(-NOON, NEW), (-NOON, NEW)], 0, 0, id="1970 has no vote"),
        pytest.param(HOUR, [(0, NEW)], HOUR, HOUR, id="a tie, ahead"),
        pytest.param(0, [(HOUR, NEW)], 0, 0, id="a tie, behind"),
        pytest.param(-NOON, [], -2 * HOUR, 0, id="alone in 1970"),
    ],
)
def test_most_credible_clocks_decide(own, peers, believed, reported):
    clock = booted(own, *peers)
    assert (error_of(clock.offset), clock.error_seconds) == (believed, reported)


def test_step_is_overruled_by_earlier_readings_until_they_expire():
    clock = booted(0, (0, STEADY))
    for now, believed in ((SECOND, 0), (MAX_READING_AGE_NS, HOUR)):
        clock.tick((NOON + HOUR) * SECOND + now, now)
        assert error_of(clock.offset) == believed


def test_removed_machine_has_no_vote():
    clock = booted(0, (HOUR, STEADY))
    clock.tick(NOON * SECOND, 0, members=())
    assert error_of(clock.offset) == 0


@pytest.mark.parametrize("has_ticked", [False, True])
def test_reading_that_has_waited_during_a_pause_is_ignored(has_ticked):
    clock, now = booted(0), 600 * SECOND
    if has_ticked:
        clock.tick(NOON * SECOND + now, now)
    clock.hear(Reading("n0", NOON * SECOND - now, STEADY, now))
    assert error_of(clock.offset) == 0


@pytest.mark.parametrize("text", ["", "noon 1", "1800000000 7", "9" * 400 + " 1"])
def test_invalid_reading_is_ignored(text):
    assert Reading.from_entry(Entry("n0", text, 1, 0, 1), 0) is None


class Reboot:
    """n0 boots after `downtime` with a clock `error`, while n1 and n2 have stayed up."""

    def __init__(self, saved, downtime, error):
        self.cluster = cluster = running(3)
        self.stores = stores_of(cluster, "n0")
        self._errors = {"n0": error, "n1": 0, "n2": 0}
        for name in self._errors:
            saved_ns = (NOON - downtime) * SECOND + cluster.now if name == "n0" else None
            clock = ClusterClock(self._system_clock(name), cluster.now, saved_ns)
            if name != "n0":
                clock.hear(
                    Reading("n2" if name == "n1" else "n1", clock.offset, STEADY, cluster.now)
                )
            stores_of(cluster, name).keep_time(clock, cluster.now)
            stores_of(cluster, name).start(8)
        assumed = downtime + error_of(self.stores.timekeeper.clock.store_offset)
        self.stores.restore(saved, cluster.now, assumed)

    def _system_clock(self, name):
        return (NOON + self._errors[name]) * SECOND + self.cluster.now

    def run(self, seconds):
        for _ in range(seconds):
            self.cluster.run(1)
            for name in self._errors:
                timekeeper = stores_of(self.cluster, name).timekeeper
                timekeeper.tick(self._system_clock(name), self.cluster.now)


SILENCE = Entry("silence *", "move", 100, 7, 2 * HOUR)


@pytest.mark.parametrize("error", [-NOON, -HOUR, HOUR - 10, 24 * HOUR, YEAR])
@pytest.mark.parametrize("seconds_alone", [0, 320])
def test_wrong_clock_removes_nothing_from_peers_and_is_corrected(error, seconds_alone):
    ping = Entry("end job", "ok", 100, 7, FOREVER)
    reboot = Reboot({"config": [SILENCE], "pings": [ping]}, HOUR, error)
    cluster = reboot.cluster
    stores_of(cluster, "n1").config.merge(SILENCE.aged(HOUR), cluster.now)
    stores_of(cluster, "n1").pings.merge(ping.aged(HOUR), cluster.now)
    cluster.split(["n0"], ["n1", "n2"])
    reboot.run(seconds_alone)
    cluster.heal()
    reboot.run(60)
    assert config_texts(cluster, SILENCE.key) == {"move"}
    age = reboot.stores.pings.get(ping.key, cluster.now).age
    assert age == pytest.approx(HOUR + seconds_alone + 60, abs=5)


@pytest.mark.parametrize("error", [-NOON, 0])
def test_what_has_expired_during_the_downtime_does_not_reach_the_peers(error):
    incident = Entry("episode:down n1", "open", 100, 7, FOREVER)
    reboot = Reboot({"config": [SILENCE], "incidents": [incident]}, 200 * HOUR, error)
    reboot.run(20)
    assert config_texts(reboot.cluster, SILENCE.key) == {None}
    assert not stores_of(reboot.cluster, "n1").incidents


@pytest.mark.parametrize(("error", "earlier", "later"), [(-NOON, "n1", "n0"), (YEAR, "n0", "n1")])
def test_later_write_wins_although_one_clock_is_wrong(error, earlier, later):
    reboot = Reboot({}, HOUR, error)
    cluster = reboot.cluster
    cluster.split(["n0"], ["n1", "n2"])
    for name in (earlier, later):
        stores_of(cluster, name).config.put({"rule": name}, cluster.now, None)
        reboot.run(10)
    cluster.heal()
    reboot.run(60)
    assert config_texts(cluster, "rule") == {later}
