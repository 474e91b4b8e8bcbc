"""Tests the slow clock in virtual time, what it refuses, and the factor that a run suggests."""

from contextlib import closing

import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_core.config import SECOND, DetectionSettings
from priomon_core.errors import SettingError
from priomon_lab.cli.main import main
from priomon_lab.orchestrator import local_agents, slowdown
from priomon_results.measure.overload import is_overloaded, overload_reason
from priomon_sim.faults.actions import PauseNode, ResumeNode, SkewClock, StartNode, StopNode
from tests.lab.experiment.test_participant import LOSSY, NARROW, Cluster, assignments, entries
from tests.lab.orchestrator.test_traces import Run
from tests.support.virtual_cluster import VirtualLoop

LOSS20 = "scenarios/loss20.yaml"


def trace_run(model, factor):
    """Return the times of all arrivals, and the bytes that each node sent."""
    actions = (SECOND // 2, SkewClock(0, 1.3)), (SECOND, StopNode(0)), (2 * SECOND, StartNode(0, 2))
    options = {"model": model, "slowdown": factor, "detection": DetectionSettings(detector="swim")}
    assigned = assignments(3, actions=actions, **options)[:1] + assignments(3, **options)[1:]
    with closing(VirtualLoop()) as loop:
        nodes = Cluster(loop, assigned).run(1.01 + 3 * factor).participants
    times = [at for node in nodes for at, *_ in entries(node, "arrived")]
    return times, [entries(node, "ending")[0][1]["bytes_sent"] for node in nodes]


@pytest.mark.parametrize("model", [LOSSY, NARROW], ids=["lossy", "narrow"])
def test_slowed_agents_do_the_same_at_the_same_times_of_the_run(model):
    (times, sent), (slowed_times, slowed_sent) = trace_run(model, 1), trace_run(model, 7)
    assert len(times) > 100 and slowed_sent == sent
    assert slowed_times == pytest.approx(times, abs=1000)


def test_pause_is_slowed(virtual_loop):
    slept, actions = [], ((0, PauseNode(0)), (SECOND // 2, ResumeNode(0)))
    assigned = assignments(1, actions=actions, slowdown=6)
    Cluster(virtual_loop, assigned, sleep=slept.append).run(1.1)
    assert slept == [pytest.approx(3)]


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (f"{LOSS20} --network real --agents 127.0.0.1:1 --token-file unread", "a real network"),
        ("own.yaml", "the agents would measure their own machines"),
        ("scenarios/cyclon.yaml", "only agents have a slow clock"),
    ],
)
def test_what_cannot_be_slowed_is_refused(arguments, reason, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "own.yaml").write_text("{nodes: 2, duration: 5 s}")
    result = CliRunner().invoke(main, f"cluster {arguments} --slowdown 2")
    assert result.exit_code == 2 and f"--slowdown 2: {reason}" in result.stderr


def measure_timers(real_delays_ms, factor):
    """Return the statistics of 100 timers, some of which waited for a processor."""
    traces = Run().traces
    late = [["late", 0, ms * 1_000_000 // factor] for ms in real_delays_ms if ms / factor > 20]
    traces.add_entries(0, [["look", 0, None]] * 100 + late)
    return traces.timers()


@pytest.mark.parametrize("used", [1, 2])
@pytest.mark.parametrize(("delays", "wanted"), [([300] * 5 + [55] * 9, 6), ([1200], 5)])
def test_suggested_factor_would_have_kept_the_timers_on_time(delays, wanted, used):
    timers = measure_timers(delays, used)
    assert slowdown.suggest_slowdown(timers, used) == wanted
    assert not is_overloaded(measure_timers(delays, wanted))
    assert "--slowdown" not in overload_reason([{"seed": 1, "timers": timers}])
    timers["suggested_slowdown"] = wanted
    assert f"with --slowdown {wanted}," in overload_reason([{"seed": 1, "timers": timers}])


def test_too_large_a_run_is_warned_of(monkeypatch):
    monkeypatch.setattr(slowdown, "usable_cores", lambda: 2)
    small, large = (sim.load(LOSS20, nodes=nodes) for nodes in (40, 100))
    assert slowdown.warn_of_size(small, 1) == slowdown.warn_of_size(large, 10) == []
    assert slowdown.warn_of_size(large, 1)[0].endswith("try --slowdown 10")


def test_free_memory_allows_more_than_200_agents(monkeypatch):
    monkeypatch.setattr(local_agents, "AGENT_BYTES", 1000)
    monkeypatch.setattr(local_agents, "available_memory", lambda: 300_000)
    local_agents.check_size(sim.load(LOSS20, nodes=300))
    with pytest.raises(SettingError, match="at most 300 agents"):
        local_agents.check_size(sim.load(LOSS20, nodes=301))
