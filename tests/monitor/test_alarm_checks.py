"""Whole agents, in virtual time, that check alarm thresholds between their samples."""

import math
import time
from statistics import fmean

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import CPU, NETWORK
from priomon_node.measure import Collector, samples
from priomon_node.measure.network import Network
from priomon_node.measure.system import Memory
from tests.support import bursts
from tests.support.programs import Cluster

MEMORY_ALARM = {"memory": {"alarm": 80}}


def view(cluster, observer, origin, metric):
    nodes = cluster[observer].expect("GET", "/v1/nodes")["nodes"]
    return next(each for each in nodes if each["name"] == origin)["metrics"][metric]["value"]


def record_samples(host):
    seen = []
    host.agent.after_sampling = lambda values, now: seen.append(values)
    return seen


def read_published(host, metric):
    gate = host.agent.publisher.gates[[each.name for each in host.agent.metrics].index(metric.name)]
    return metric.value(gate.held)


def wait_for_sample(cluster, host, offset=0):
    cluster.wait((host.agent.node.sample_due - host.call(host.agent.now_ns)) / SECOND + offset)


def set_cpu(cluster, integrate):
    """Give all hosts the CPU load whose integral up to a Unix time is `integrate(time)`."""

    class Load(Collector):
        measures, is_quick, read_at = (CPU, NETWORK), True, 0.0

        def read(self, now):
            start, self.read_at = min(self.read_at, time.time() - 0.01), time.time()
            mean = (integrate(self.read_at) - integrate(start)) / (self.read_at - start)
            return {"cpu": min(round(mean, 2), 100), "network": 0.0}

    cluster.replace(samples, "collector_classes", lambda: [Load, Memory, samples.Storage])


def test_peers_know_of_a_crossing_within_a_second_at_a_period_of_ten():
    with Cluster([], period=10, metrics=MEMORY_ALARM) as cluster:
        cluster.start("a", "b", "c")
        cluster.wait(60)
        seen = record_samples(cluster["a"])
        for percent in [90, 40] * 5:
            cluster["a"].hardware.set_memory(percent)
            cluster.wait(1)
            assert [view(cluster, peer, "a", "memory") for peer in "bc"] == [percent] * 2
        assert len(seen) == 1  # alert rules get only the regular sample


@pytest.mark.parametrize(
    ("settings", "reads"),
    [
        ({}, 0),
        ({"metrics": {"storage": {"alarm": 80}}}, 0),
        ({"metrics": MEMORY_ALARM}, 40),
        ({"metrics": MEMORY_ALARM, "sample_every": 1}, 40),
        ({"metrics": MEMORY_ALARM, "sample_every": 1, "alarm_every": 0.5}, 20),
        ({"metrics": MEMORY_ALARM, "alarm_every": "off"}, 0),
    ],
)
def test_agent_checks_only_what_was_asked_for(settings, reads):
    with Cluster([], **settings) as cluster:
        cluster.start("a")
        cluster.wait(5)
        calls = []
        cluster.replace(samples.Sampler, "check", lambda *arguments: calls.append(1) or {})
        cluster.wait(10)
        assert len(calls) == pytest.approx(reads, rel=0.1)


def test_failing_checks_delay_no_round():
    with Cluster([], period=2, sample_every=10, alarm_every=0.25, metrics=MEMORY_ALARM) as cluster:
        cluster.start("a")
        cluster.replace(samples.Sampler, "check", lambda *arguments: 1 / 0)
        cluster.wait(9)
        agent = cluster["a"].agent
        assert cluster["a"].call(agent.now_ns) - agent.last_round <= 2 * SECOND


@pytest.mark.parametrize("delay", [8, 5, 2])
def test_cpu_is_checked_over_a_second_and_its_sample_keeps_its_window(delay):
    busy_from = math.inf
    with Cluster([], period=10, metrics={"cpu": {"alarm": 70}}) as cluster:
        set_cpu(cluster, lambda time: 20 * time + 80 * max(0, time - busy_from))
        cluster.start("a")
        cluster.wait(40)
        host = cluster["a"]
        wait_for_sample(cluster, host, delay)
        seen, busy_from = record_samples(host), host.call(time.time)
        cluster.wait(0.5)
        assert view(cluster, "a", "a", "cpu") == 20
        cluster.wait(0.4)
        for _ in range(90):  # a check would repair a false crossing within 0.25 s
            cluster.wait(0.11)
            assert read_published(host, CPU) >= 70
        assert seen[0][0] == pytest.approx(100 - 8 * delay, abs=0.5)


@pytest.mark.parametrize(("period", "cpu"), bursts.CASES, ids=str)
def test_alarm_does_not_distort_a_load_with_short_bursts(period, cpu):
    with Cluster([], period=period) as cluster:
        set_cpu(cluster, cpu.integrate)
        cluster.start("plain")
        cluster.start("alarm", metrics={"cpu": {"alarm": cpu.alarm}})
        cluster.wait(2 * period)
        errors = {"plain": [], "alarm": []}
        for _ in range(401):
            cluster.wait(10 * bursts.EVERY / 401)
            true = cpu.value_at(cluster["plain"].call(time.time))
            for name, found in errors.items():
                found.append(read_published(cluster[name], CPU) - true)
    assert abs(fmean(errors["alarm"])) < 2.5
    assert fmean(map(abs, errors["alarm"])) < fmean(map(abs, errors["plain"])) + 1


@pytest.mark.essential
def test_forwarders_pass_on_the_value_at_which_a_burst_ends():
    busy_from = math.inf
    with Cluster([], period=60) as cluster:
        set_cpu(cluster, lambda time: 5 * time + 95 * min(max(0, time - busy_from), 3))
        cluster.start("a", "b", "c", metrics={"cpu": {"alarm": 80}})
        cluster.wait(200)
        leaf, other, _ = sorted(cluster.running, key=lambda x: len(x.agent.node.strategy.links))
        wait_for_sample(cluster, leaf, 20)
        for host in cluster.running:
            if host is not leaf:  # its own alarms would take the leaf's updates along
                host.agent.node.checks.indexes.clear()
        busy_from = leaf.call(time.time)
        cluster.wait(2)
        assert view(cluster, other.name, leaf.name, "cpu") >= 80
        cluster.wait(3)
        assert view(cluster, other.name, leaf.name, "cpu") == 5


@pytest.mark.essential
@pytest.mark.parametrize("period", [1, 10])
def test_alarm_does_not_multiply_the_bytes_of_a_burst(period):
    def read_totals(_):
        return {"eth0": (0, int(time.time() // 4.3 * 4e6 + time.time() * 5e4))}

    with Cluster([], period=period, metrics={"network": {"alarm": 2e6}}) as cluster:
        cluster.replace(samples, "collector_classes", lambda: [Network, Memory, samples.Storage])
        cluster.replace(Network, "_read_totals", read_totals)
        cluster.start("a")
        cluster.wait(20)
        shown = []
        for _ in range(430):
            cluster.wait(0.1)
            shown.append(read_published(cluster["a"], NETWORK))
    assert fmean(shown) == pytest.approx(4e6 / 4.3 + 5e4, rel=0.1)


def test_agent_without_checks_wakes_up_for_the_alarms_that_it_has_held_back():
    with Cluster([], period=60, alarm_every="off", metrics=MEMORY_ALARM) as cluster:
        cluster.start("a", "b", "c")
        cluster.wait(600)
        leaf, other, hub = sorted(cluster.running, key=lambda x: len(x.agent.node.strategy.links))
        wait_for_sample(cluster, hub, 7)
        for percent in (90, 40, 90, 40, 96):
            leaf.hardware.set_memory(percent)
            leaf.agent.node.sample_due = 0
            leaf.call(leaf.agent.schedule)
            cluster.wait(0.01)
        cluster.wait(0.3)
        assert view(cluster, other.name, leaf.name, "memory") == 96


@pytest.mark.parametrize(("period", "step"), [(3, 2.03), (10, 2), (1, 2), (60, 0.9765)])
def test_steady_link_does_not_flap_if_its_counters_advance_in_steps(period, step):
    def read_totals(_):
        now = time.time()
        return {"eth0": (int(now // step * step * 1e5), 0), "eth1": (0, int(now * 1e3))}

    with Cluster([], period=period, metrics={"network": {"alarm": 130_000}}) as cluster:
        cluster.replace(samples, "collector_classes", lambda: [Network, Memory, samples.Storage])
        cluster.replace(Network, "_read_totals", read_totals)
        cluster.start("a")
        cluster.wait(10 + 2 * period)
        for _ in range(200):
            cluster.wait(0.2)
            assert 60_000 < read_published(cluster["a"], NETWORK) < 130_000
