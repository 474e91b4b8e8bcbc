"""A virtual cluster in which the machine n2 hosts sites and runs jobs."""

import time

from priomon_monitor.alerts import maintenance
from priomon_monitor.alerts.silences import Silence, start_silence
from priomon_monitor.heartbeats.pings import PingDetails
from priomon_monitor.heartbeats.runs import SUCCESS
from priomon_node.probes.result import Cause
from tests.monitor.checks.checking import CheckingCluster
from tests.support.programs import (
    HEARTBEATS,
)
from tests.support.virtual_cluster import call_each_second

HOST, HOST_ADDRESS = "n2", "10.0.0.3"
JOB_INTERVAL_SECONDS = 30


class HostingCluster(CheckingCluster):
    """Three machines. The jobs ping n0 while `HOST` is up."""

    def __init__(self):
        super().__init__(HEARTBEATS)
        self.sites = []

    def set_up(self, site_count, job_count=0, depends=(HOST,)):
        """Start the machines. Add sites whose names resolve to `HOST`, and jobs that name it."""
        self.start("n0", "n1", HOST)
        self.loop.create_task(call_each_second(self._run_jobs))
        self.wait(12)
        for number in range(site_count):
            self.sites.append(self.add_check(f"site{number}", is_public=False))
            self.sites[-1].address = HOST_ADDRESS
        for number in range(job_count):
            fields = {"every": JOB_INTERVAL_SECONDS, "grace": 10, "depends": list(depends)}
            service, now = self["n0"].heartbeats, self.call(self.agents["n0"].unix_time)
            self.call(service.store, self.call(service.prepare, f"job{number}", fields, now))
        self.wait(20)

    def _run_jobs(self):
        if not self[HOST].is_running:
            return
        jobs = self["n0"].heartbeats
        for job in jobs.heartbeats.values():
            if (jobs.status(job).due_in_seconds or 0) < 5:
                jobs.ping(job, SUCCESS, PingDetails(machine=HOST))

    def set_sites(self, failure):
        for site in self.sites:
            site.failure = failure

    def crash_host(self):
        self.crash(HOST)
        self.set_sites(Cause.TIMEOUT)

    def shut_down_host(self):
        self.stop(HOST)
        self.set_sites(Cause.TIMEOUT)

    def boot_host(self):
        self.start(HOST)
        self.wait(10)
        self.set_sites(None)

    def silence(self, target, seconds, rule=""):
        agent = self.agents["n0"]
        self.call(
            start_silence, agent.node, Silence(target, seconds, "", rule=rule), agent.now_ns()
        )

    def plan(self, **fields):
        agent, plan = self.agents["n0"], maintenance.parse_plan(fields, time.time())
        config = agent.node.stores.config
        self.call(maintenance.put_plans, config, [plan], agent.now_ns(), time.time())
