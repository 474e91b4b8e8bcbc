"""Tests how pings become runs, with copies of the ping store that sync only when told to."""

from random import Random

import pytest

from priomon_core.config import SECOND
from priomon_core.shared.kinds import PingStore
from priomon_core.shared.store import Writer
from priomon_monitor.heartbeats.definitions import MAX_HEARTBEATS, Heartbeat
from priomon_monitor.heartbeats.pings import MAX_RUNS, PingLog, run_limit
from priomon_monitor.heartbeats.runs import ANONYMOUS, MAX_OPEN_RUNS, Run, client_run_id
from priomon_monitor.heartbeats.schedule import Interval
from priomon_monitor.heartbeats.status import describe_failure, job_status

DAY = 86_400
GRACE = 600
JOB = Heartbeat("job", Interval(DAY), GRACE, "token")


class Cluster:
    """Three agents. The clock of agent 0 is `skew` seconds ahead."""

    def __init__(self, skew=0):
        self.now, self.count, self.stores = 0, 0, []
        for agent in range(3):
            writer = Writer(lambda agent=agent: agent, lambda *_: None)
            writer.set_wall_clock((1_800_000_000 + skew * (agent == 0)) * SECOND, 0)
            self.stores.append(PingStore(writer))
        self.logs = [PingLog(store) for store in self.stores]
        self.logs[0].add(JOB.id, JOB.name, 0)
        self.sync()

    def wait(self, seconds):
        self.now += seconds * SECOND

    def sync(self, agents=(0, 1, 2)):
        for entry in [entry for agent in agents for entry in self.stores[agent].dump(self.now)]:
            for agent in agents:
                self.stores[agent].merge(entry, self.now)

    def ping(self, event, rid="", agent=0, machine="db", after=0, seconds=None):
        self.wait(after)
        self.count += 1
        run_id = client_run_id(rid) if rid else f"{ANONYMOUS}{self.count}"
        run = Run(run_id, event, seconds, machine, f"n{agent}")
        self.logs[agent].record(JOB.id, run, GRACE, MAX_RUNS, self.now)

    def ping_old_agent(self, event, after=0):
        """Record a ping as release 0.3.0 does."""
        self.wait(after)
        key = f"{'start' if event == 'start' else 'end'} {JOB.id}"
        self.stores[2].put({key: event}, self.now, None)
        self.sync()

    def runs(self, agent=0):
        return [
            (run.outcome, run.seconds) for run in self.logs[agent].runs(JOB.id, GRACE, self.now)
        ]

    def pings(self, agent=0):
        return self.logs[agent].read(JOB.id, GRACE, self.now)

    def status(self):
        return job_status(JOB, self.pings(), 1_800_000_000)


@pytest.fixture
def cluster():
    return Cluster()


@pytest.mark.parametrize(
    ("first", "second", "third"), [("1", "2", "3"), ("1", "", ""), ("", "2", "3")]
)
def test_hung_run_is_late_until_a_run_that_began_after_its_deadline_succeeds(
    cluster, first, second, third
):
    cluster.ping("start", first)
    cluster.ping("start", second, after=GRACE - 10)
    cluster.ping("ok", second, after=20)
    assert cluster.status().lateness == "started 10 min ago on db and has not finished"
    cluster.ping("start", third, after=60)
    assert cluster.status().lateness
    cluster.ping("ok", third, after=30)
    assert cluster.status().state == "up"
    assert cluster.runs() == [("ok", 30), ("ok", 20), ("unfinished", None)]


def test_failed_run_does_not_end_the_wait_for_a_hung_one(cluster):
    cluster.ping("start", "1")
    cluster.ping("3", "2", after=2 * GRACE)
    assert cluster.status().lateness


def test_overlapping_runs_get_their_own_durations(cluster):
    for event, rid in [("start", "1"), ("start", "2"), ("ok", "1"), ("start", "3"), ("3", "2")]:
        cluster.ping(event, rid, after=10)
    assert cluster.runs() == [("3", 30), ("start", None), ("ok", 20)]


def test_end_without_an_id_prefers_the_start_from_its_machine(cluster):
    cluster.ping("start", machine="db")
    cluster.ping("start", machine="web", after=5)
    cluster.ping("3", machine="db", after=20)
    assert cluster.runs() == [("3", 25), ("start", None)]


@pytest.mark.parametrize("agents", [(0, 0, 0), (0, 1, 2), (1, 0, 0)])
def test_success_without_an_id_ends_all_starts_of_a_retry_loop(cluster, agents):
    for event, agent in zip(("start", "start", "ok"), agents, strict=True):
        cluster.ping(event, agent=agent, after=18)
    cluster.sync()
    cluster.wait(2 * GRACE)
    assert cluster.status().state == "up"
    assert cluster.runs() == [("ok", 18), ("unfinished", None)]


def test_run_that_was_given_up_can_still_end(cluster):
    cluster.ping("start", "1")
    cluster.ping("ok", "2", after=2 * GRACE)
    cluster.ping("ok", "1", after=10)
    assert cluster.runs() == [("ok", 2 * GRACE + 10), ("ok", None)]


@pytest.mark.parametrize("rid", ["1", ""])
def test_retried_start_is_one_run(cluster, rid):
    cluster.ping("start", rid)
    cluster.ping("start", rid, after=11)
    cluster.ping("ok", rid, after=9)
    assert cluster.runs() == [("ok", 20)]


def test_start_that_a_frozen_agent_handles_after_the_end_opens_no_run(cluster):
    cluster.ping("ok", "1", agent=1, seconds=2.5)
    cluster.ping("start", "1", agent=0, after=60)
    cluster.sync()
    assert cluster.runs() == [("ok", 2.5)]


def test_start_right_after_an_end_is_a_new_run(cluster):
    cluster.ping("ok")
    cluster.ping("start", after=1)
    assert cluster.pings().running_seconds == 0


@pytest.mark.parametrize("skew", [-300, 300])
@pytest.mark.parametrize("rid", ["1", ""])
def test_start_and_end_on_two_sides_of_a_partition_are_one_run(rid, skew):
    cluster = Cluster(skew)
    cluster.ping("start", rid, agent=0)
    cluster.ping("ok", rid, agent=1, after=40)
    cluster.sync()
    assert cluster.runs(2) == [("ok", 40)]
    cluster.ping("start", "2", agent=2, after=60)
    assert cluster.runs(2) == [("start", None), ("ok", 40)]


def test_job_is_down_since_its_first_failure_however_many_follow(cluster):
    cluster.ping("ok")
    for _ in range(MAX_RUNS + 10):
        cluster.ping("start", after=DAY - 12)
        cluster.ping("1", after=12)
    assert len(cluster.runs()) == MAX_RUNS
    assert cluster.status().since_seconds == (MAX_RUNS + 9) * DAY
    details = "It ran on db for 12 s. It last succeeded 60 days ago."
    assert describe_failure(JOB, cluster.pings(), None) == details


def test_oldest_of_too_many_open_runs_stays_open(cluster):
    for number in range(100):
        cluster.ping("start", str(number), after=1)
    assert cluster.runs().count(("start", None)) == MAX_OPEN_RUNS
    assert cluster.pings().running_seconds == 99


def test_resuming_ends_the_wait_and_keeps_the_runs(cluster):
    cluster.ping_old_agent("3")
    cluster.ping("start", "1", after=60)
    cluster.logs[0].clear_problems(JOB.id, GRACE, cluster.now)
    assert (cluster.pings().running_seconds, cluster.pings().has_failed) == (None, False)
    assert cluster.runs() == [("unfinished", None), ("3", None)]


def test_pings_of_release_0_3_0_become_runs(cluster):
    cluster.ping_old_agent("3")
    cluster.ping_old_agent("start", after=DAY)
    cluster.wait(GRACE + 1)
    assert (cluster.status().failure, bool(cluster.status().lateness)) == (
        "failed with exit code 3",
        True,
    )
    cluster.ping("ok", "1", after=9)
    assert cluster.runs() == [("ok", GRACE + 10), ("3", None)]


def test_end_that_an_old_agent_receives_closes_the_run(cluster):
    cluster.ping("start", "1")
    cluster.sync()
    cluster.ping_old_agent("ok", after=30)
    assert cluster.pings().running_seconds is None
    cluster.ping("3", "2", after=60)
    assert cluster.runs() == [("3", None), ("ok", 30)]


@pytest.mark.parametrize(
    ("event", "is_up", "is_routine"),
    [("ok", True, True), ("start", False, True), ("ok", False, False), ("3", True, False)],
)
def test_only_a_ping_that_cannot_change_the_state_is_routine(cluster, event, is_up, is_routine):
    store = cluster.stores[0]
    cluster.wait(60)
    cluster.logs[0].record(JOB.id, Run("a1", event), GRACE, MAX_RUNS, cluster.now, is_up)
    written = [entry for entry in store.dump(cluster.now) if entry.age == 0]
    assert written and all(map(store.is_routine, written)) == is_routine


def test_old_agents_find_the_entries_that_they_read(cluster):
    cluster.ping("start", "1")
    cluster.ping("3", "1", agent=0, after=30)
    start, end = (cluster.stores[0].get(f"{key} {JOB.id}", cluster.now) for key in ("start", "end"))
    assert (start.age, end.age, end.text) == (30, 0, "3")
    assert (run_limit(MAX_HEARTBEATS) + 4) * MAX_HEARTBEATS < PingStore.quota


def test_failure_is_recorded_even_if_the_store_has_no_room_for_runs(cluster):
    cluster.ping("ok")
    cluster.stores[0].quota = 1
    cluster.ping("3", after=60)
    assert cluster.status().failure == "failed with exit code 3"


def test_runs_that_a_removal_missed_are_removed_later(cluster):
    cluster.ping("ok", agent=1)
    cluster.logs[0].remove(JOB.id, cluster.now)
    cluster.sync()
    cluster.logs[0].add("other", "other", cluster.now)
    assert cluster.stores[0].find("run ", cluster.now) == []


@pytest.mark.parametrize("seed", range(10))
def test_exactly_the_runs_without_an_end_stay_open_however_the_agents_sync(seed):
    random = Random(seed)
    cluster = Cluster(skew=random.choice([-300, 0, 300]))
    running, ended = set(), {}
    for number in range(40):  # shorter than the grace period
        agent = random.randrange(3)
        if running and random.random() < 0.5:
            rid = random.choice(sorted(running))
            running.remove(rid)
            ended[client_run_id(rid)] = outcome = random.choice(["ok", "3"])
            cluster.ping(outcome, rid, agent, after=random.randrange(10))
        else:
            running.add(str(number))
            cluster.ping("start", str(number), agent, after=random.randrange(10))
        if random.random() < 0.3:
            cluster.sync(random.sample(range(3), 2))
    cluster.sync()
    expected = ended | dict.fromkeys(map(client_run_id, running), "start")
    for log in cluster.logs:
        runs = log.runs(JOB.id, GRACE, cluster.now)
        assert sorted((run.id, run.outcome) for run in runs) == sorted(expected.items())
