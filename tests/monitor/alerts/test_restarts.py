"""A restart is no recovery: an alert about a machine's own readings ends only with its cause."""

import time
from itertools import count

import pytest

from priomon_node.probes.prober import Prober
from priomon_node.probes.result import Cause, Certificate, ProbeResult
from tests.monitor.alerts.site import NAMES, Site
from tests.support.fake_host import item
from tests.support.programs import ALERTS, CHECKS, HEALTH, Cluster


class Problem:
    """A cause of an alert on the machine `nas`, which needs these `settings` and `features`."""

    features = ALERTS

    def __init__(self, cluster):
        self.cluster, self.hardware = cluster, cluster["nas"].hardware
        self.settings = {}

    def set(self, is_present):
        raise NotImplementedError


class FullMemory(Problem):
    def set(self, is_present):
        self.hardware.set_memory(99 if is_present else 40)


class FullDisk(Problem):
    def set(self, is_present):
        self.hardware.set_disks({"/": 99 if is_present else 40})


class LongQueue(Problem):
    def __init__(self, cluster):
        super().__init__(cluster)
        self.file = cluster.folder / "queue"
        queue = {"unit": "jobs", "bound": 5, "alarm": 100, "file": str(self.file)}
        self.settings = {"metrics": {"queue": queue}}

    def set(self, is_present):
        self.file.write_text("500" if is_present else "3")


class MissingFile(LongQueue):
    def set(self, is_present):
        self.file.unlink(missing_ok=True) if is_present else super().set(False)


class FailingCheck(Problem):
    features = CHECKS

    def __init__(self, cluster):
        super().__init__(cluster)
        self.settings = {"metrics": {"blog": {"check": "https://blog.test"}}}
        self.runs = count()

        async def probe(*_):
            return self.probe() if self.is_present else ProbeResult(None, "", 0.1)

        cluster.replace(Prober, "probe", probe)

    def set(self, is_present):
        self.is_present = is_present

    def probe(self):
        return ProbeResult(Cause.STATUS, "HTTP 502", 0.1)


class FlakyCheck(FailingCheck):
    def probe(self):
        return super().probe() if next(self.runs) % 5 in (1, 3) else ProbeResult(None, "", 0.1)


class OldCertificate(FailingCheck):
    def probe(self):
        return ProbeResult(None, "", 0.1, expiring_certificate())


def expiring_certificate():
    now = int(time.time())
    return Certificate(host="blog.test", not_before=now - 89 * 86400, not_after=now + 86400)


def unhealthy(kind, state="failing"):
    class Unhealthy(Problem):
        features = HEALTH

        def set(self, is_present):
            current = state if is_present else "ok"
            self.hardware.report(item(kind, "x", current, f"is {current}"))

    return Unhealthy


PROBLEMS = [
    ("memory_full", FullMemory),
    ("disk_full", FullDisk),
    ("alarm", LongQueue),
    ("not_measured", MissingFile),
    ("alarm", FailingCheck),
    ("local_certificate_expires", OldCertificate),
    ("local_check_flaky", FlakyCheck),
    ("container_failing", unhealthy("container")),
    ("unit_failing", unhealthy("unit")),
    ("service_unstable", unhealthy("container", "warning")),
    ("array_degraded", unhealthy("md")),
    ("disk_defects", unhealthy("disk")),
]


def restart_during(rule, kind, interval, names=("web", "nas"), **settings):
    with Cluster(kind.features, alerts={rule: {"for": "5s"}}, period=5) as cluster:

        def list_states():
            return [each["state"] for each in cluster.channel.alerts if rule in each["rule"]]

        def wait_for(states):
            for _ in range(40):
                if list_states() != states:
                    cluster.wait(interval)
            assert list_states() == states

        problem = kind(cluster)
        problem.set(False)
        cluster["nas"].settings |= {"sample_every": interval, **problem.settings, **settings}
        cluster.start(*names)
        cluster.wait(2 * interval)
        problem.set(True)
        wait_for(["firing"])
        cluster.stop("nas")
        cluster.start("nas")
        cluster.wait(4 * interval + 120)
        assert list_states() == ["firing"]
        assert not [line for line in cluster.logged if "alert is over" in line]
        problem.set(False)
        wait_for(["firing", "resolved"])
        assert len(cluster.channel.alerts) == 2


@pytest.mark.verify
@pytest.mark.parametrize(("rule", "kind"), PROBLEMS)
def test_alert_outlasts_a_restart_and_ends_with_its_cause(rule, kind):
    restart_during(rule, kind, interval=45)


@pytest.mark.verify
@pytest.mark.parametrize(("rule", "kind"), [("alarm", LongQueue), ("not_measured", MissingFile)])
def test_alert_outlasts_a_restart_of_a_machine_that_samples_rarely(rule, kind):
    restart_during(rule, kind, interval=400)


def test_disabled_metric_is_not_awaited_for_ever():
    restart_during("not_measured", MissingFile, interval=45, names=["nas"], disable="cpu")


@pytest.mark.verify
@pytest.mark.parametrize("is_suspended", [True, False])
def test_machine_that_has_missed_over_a_week_sends_no_old_resolution(is_suspended):
    with Site() as site:
        site.start(*NAMES)
        site.set_memory(99)
        site.wait(40)
        site["n2"].suspend() if is_suspended else site.crash("n2")
        site.isolate("n2")
        site.set_memory(10)
        site.wait(100)
        for _ in range(2):  # the others never miss a week
            for name in NAMES[:2]:
                site[name].suspend()
            site.wait(4 * 86_400)
            for name in NAMES[:2]:
                site[name].resume()
            site.wait(20)
        site.isolate()
        site["n2"].clock_error = 0 if is_suspended else -8 * 86_400
        site["n2"].resume() if is_suspended else site.start("n2")
        site.wait(150)
        states = [part["state"] for part in site.channel.alerts if part["rule"] == "memory_full"]
        assert states == ["firing", "resolved"]
