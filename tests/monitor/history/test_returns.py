"""Tests that whole agents close the gap that an unreachable machine leaves in their history."""

from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from priomon_monitor.history.commands import history
from priomon_monitor.history.doctor import history_findings
from priomon_monitor.history.fetcher import Fetcher
from priomon_monitor.history.interruptions import Interruptions
from priomon_monitor.history.returns import Returns
from tests.support.programs.sockets import HttpConnection
from tests.support.recorded_cluster import RecordedCluster, play


@pytest.fixture
def cluster():
    """Yield three agents. db has been cut off for 30 s, in which its CPU usage was briefly 90%."""
    with RecordedCluster(period=2) as cluster:
        cluster.start("web", "nas", "db")
        cluster.wait(130)  # a new agent asks its peers once more after two minutes
        cluster.isolate("db")
        cluster.cpu["db"] = 90
        cluster.wait(6)  # db is not declared dead yet, so its peers still record 10%
        cluster.cpu["db"] = 10
        cluster.wait(24)
        yield cluster


def seconds_at_peak(cluster, observer="web"):
    return cluster.chart(observer, "db")["metrics"]["cpu"]["low"].count(90)


def states(cluster):
    return [gap["state"] for gap in cluster.chart("web", "db")["gaps"]]


def run_history(cluster, *words):
    cluster.direct_commands_to("web")
    return " ".join(CliRunner().invoke(history, words, catch_exceptions=False).output.split())


@pytest.mark.verify
def test_record_of_a_returning_machine_replaces_stale_values_and_fills_the_hole(cluster):
    cluster.isolate()
    cluster.wait(45)
    assert seconds_at_peak(cluster) == seconds_at_peak(cluster, "db") >= 4
    assert None not in cluster.chart("web", "db")["metrics"]["memory"]["mean"][5:]
    assert states(cluster) == []
    assert "gap" not in run_history(cluster, "db")


@pytest.mark.verify
def test_gap_is_shown_until_it_is_closed(cluster):
    for words in (["db"], []):
        assert "on: it will be fetched when the machine returns." in run_history(cluster, *words)
    assert "gap" not in run_history(cluster, "nas")
    *_, (is_fine, text, _) = history_findings(cluster["web"].history.status(), cluster.now)
    assert is_fine is None
    assert text.startswith("The history of db has a gap from")


@pytest.mark.verify
@pytest.mark.parametrize("end", ["stop", "crash"])
@pytest.mark.parametrize("name", ["web", "db"])
def test_gap_is_closed_although_either_side_restarts(cluster, name, end):
    cluster.wait(30)
    getattr(cluster, end)(name)
    cluster.start(name)
    cluster.wait(30)
    cluster.isolate()
    cluster.wait(60)
    assert seconds_at_peak(cluster) >= 4
    kinds = [event["kind"] for event in cluster.chart("web", "db")["events"]]
    assert ("interrupted" in kinds) == ((name, end) == ("db", "crash"))


@pytest.mark.verify
def test_failed_request_is_shown_and_repeated(cluster):
    def refuse(_):
        raise ConnectionRefusedError

    find_server = HttpConnection._find_server
    cluster.replace(HttpConnection, "_find_server", refuse)
    cluster.isolate()
    cluster.wait(60)
    assert states(cluster) == ["failed"]
    cluster.replace(HttpConnection, "_find_server", find_server)
    cluster.wait(60)
    assert (states(cluster), seconds_at_peak(cluster) >= 4) == ([], True)


@pytest.mark.verify
def test_new_agent_takes_over_the_gap_of_the_peer_whose_history_it_copies(cluster):
    cluster.start("new")
    cluster.wait(90)
    cluster.isolate()
    cluster.wait(45)
    assert seconds_at_peak(cluster, "new") >= 4


@pytest.mark.verify
def test_machine_with_a_data_budget_is_not_asked():
    with RecordedCluster(("history",)) as cluster:
        cluster.replace(Fetcher, "fetch", lambda *_: cluster.errors.append("a request was sent"))
        cluster.start("web")
        cluster.start("db", data="5000 MB/month")
        cluster.wait(20)
        cluster.isolate("db")
        cluster.until(lambda: states(cluster), 300)
        cluster.isolate()
        cluster.until(lambda: states(cluster) == ["unavailable"], 300)


def test_clean_restart_is_not_shown_as_a_gap():
    with RecordedCluster(("history",), period=2) as cluster:
        cluster.start("web", "db")
        cluster.wait(20)
        cluster.stop("db")
        cluster.wait(10)
        assert states(cluster) == []
        cluster.start("db")
        cluster.wait(10)
        assert states(cluster) == []


@pytest.mark.verify
@pytest.mark.parametrize(
    "seed",
    [
        26,  # two sides disagree on an incident's end, and an agent starts with outdated values
        109,  # a dead machine's values arrive through a peer
        141,  # an agent is cut off too briefly to declare all others dead
        168,  # an agent stops just after a block has begun
    ],
)
def test_random_history_agrees_with_the_samples_on_every_agent(seed):
    assert play(seed) == []


@pytest.mark.verify
@pytest.mark.parametrize(("seed", "period"), [(1, 60), (2, 10), (3, 10)])
def test_random_history_agrees_with_the_samples_at_a_long_period(seed, period):
    assert play(seed, period) == []


@pytest.mark.verify
def test_agents_that_do_not_ask_returning_machines_are_caught(monkeypatch):
    monkeypatch.setattr(Returns, "_find_due", lambda _: None)
    assert {"gap", "open gap"} <= {kind for kind, _ in play(15)}


def test_gap_of_a_dead_machine_with_a_data_budget_promises_no_fetch():
    with RecordedCluster(("history",)) as cluster:
        cluster.start("web")
        cluster.start("db", data="5000 MB/month")
        cluster.wait(20)
        cluster.isolate("db")
        cluster.until(lambda: states(cluster), 300)
        cluster.wait(6)
        (gap,) = cluster.chart("web", "db")["gaps"]
        assert gap["state"] == "unreachable"
        assert gap["reason"] == "a data budget rules out fetching it"


@pytest.mark.parametrize(
    ("own_pace", "pace", "gaps"), [(0, 0, ["db"]), (0, 2, ["db"]), (0, 40, []), (40, 0, [])]
)
def test_update_over_a_metered_line_is_late_only_after_some_send_intervals(own_pace, pace, gaps):
    opened = []
    agent = SimpleNamespace(period=1, sample_every=1, now_ns=lambda: 100)
    agent.identity = SimpleNamespace(name="web", key=0)
    agent.replica = SimpleNamespace(pace=[own_pace, pace].__getitem__)
    interruptions = Interruptions(agent, lambda name, _: opened.append(name))
    peer = SimpleNamespace(name="db", key=1)
    interruptions.note_update(peer, 1, 10)
    interruptions.note_refutation("web")  # a third machine was cut off, and has accused all
    interruptions.note_update(peer, 41, 60)
    assert opened == gaps


@pytest.mark.verify
def test_short_dropout_of_a_metered_line_is_a_gap_of_that_machine_alone():
    with RecordedCluster(("history",)) as cluster:

        def work(seconds):
            for second in range(seconds):
                cluster.cpu.update(dict.fromkeys(cluster.agents, 10 + second % 4 * 20))
                cluster.wait(1)

        cluster.start("web", "nas")
        cluster.start("shop", data="5GB/month")
        cluster.start("kiosk", data="100MB/month")
        work(70)
        cluster.isolate("shop")
        work(5)
        cluster.isolate()
        work(70)
        assert not any("died" in line for line in cluster.logged)
        assert [gap["node"] for gap in cluster["web"].history.gaps.describe()] == ["shop"]
