"""Whole agents, in virtual time, that check alarm thresholds between their samples."""

import math
import time

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import CPU, NETWORK
from priomon_node.measure import Collector, samples
from priomon_node.measure.system import Memory
from tests.support.programs import Cluster

MEMORY_ALARM = {"memory": {"alarm": 80}}


def view(cluster, observer, origin, metric):
    nodes = cluster[observer].expect("GET", "/v1/nodes")["nodes"]
    return next(each for each in nodes if each["name"] == origin)["metrics"][metric]["value"]


def record_samples(host):
    seen = []
    host.agent.after_sampling = lambda values, now: seen.append(values)
    return seen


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
        ({"metrics": MEMORY_ALARM}, 30),
        ({"metrics": MEMORY_ALARM, "sample_every": 1}, 0),
        ({"metrics": MEMORY_ALARM, "sample_every": 1, "alarm_every": 0.5}, 10),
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


@pytest.mark.parametrize("delay", [2, 5, 8])
def test_cpu_is_checked_over_a_second_and_its_sample_keeps_its_window(delay):
    busy_from = math.inf

    class StepLoad(Collector):
        """The mean since the previous reading, of a load that rises from 20% to 100%."""

        measures, is_quick, read_at = (CPU, NETWORK), True, 0.0

        def read(self, now):
            start, self.read_at = self.read_at, time.time()
            busy = max(0, self.read_at - max(start, busy_from))
            return {"cpu": 20 + 80 * busy / (self.read_at - start or 1), "network": 0.0}

    with Cluster([], period=10, metrics={"cpu": {"alarm": 70}}) as cluster:
        classes = [StepLoad, Memory, samples.Storage]
        cluster.replace(samples, "collector_classes", lambda: classes)
        cluster.start("a")
        cluster.wait(40)
        host = cluster["a"]
        cluster.wait((host.agent.node.sample_due - host.call(host.agent.now_ns)) / SECOND + delay)
        seen, busy_from = record_samples(host), host.call(time.time)
        cluster.wait(0.5)
        assert view(cluster, "a", "a", "cpu") == 20
        for _ in range(10):
            cluster.wait(1)
            assert view(cluster, "a", "a", "cpu") >= 70
        assert seen[0][0] == pytest.approx(100 - 8 * delay, abs=0.5)
