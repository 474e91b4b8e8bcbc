"""A cluster with sites and workloads to record. The first letter of a host's name is its site."""

import math
from collections import defaultdict
from random import Random
from types import SimpleNamespace

from click.testing import CliRunner

from priomon_monitor.configuration.commands import export
from priomon_monitor.recording import command
from priomon_node.measure.samples import Sampler
from tests.support.programs import Cluster, Host
from tests.support.programs.host import current_host

LOCAL_SECONDS = 0.001
REMOTE_SECONDS = 0.04


class BusyHost(Host):
    def __init__(self, cluster, name, address):
        super().__init__(cluster, name, address)
        self.samples = defaultdict(list)
        """All values that the host has measured, by metric."""
        self._random = Random(name)
        self.clock_error = cluster.random.uniform(-2, 2)
        self.boot_time = -cluster.random.uniform(20, 60)
        self._cpu_deviation = (1, 3, 10)[len(cluster.hosts) % 3]

    def sample(self, sampler):
        names = [metric.name for metric in sampler.settings.declared]
        for name in names:
            value = round(self._random.gauss(50, self._cpu_deviation if name == "cpu" else 0.1), 2)
            self.samples[name].append(value if name in sampler.enabled else math.nan)
        return [self.samples[name][-1] for name in names]


class TwoSites(Cluster):
    host_class = BusyHost

    def __init__(self, **options):
        super().__init__(notify=None, http_token_file=None, http_command_token_file=None, **options)
        self.local_loss = self.remote_loss = 0.0
        self.meanwhile = {}
        """Functions to call while the command waits, by the seconds since its start."""
        self.latency = lambda *ends: LOCAL_SECONDS if self._is_local(*ends) else REMOTE_SECONDS
        self.loss = lambda *ends: self.local_loss if self._is_local(*ends) else self.remote_loss
        self.replace(Sampler, "__call__", lambda sampler, _: current_host.get().sample(sampler))
        self.replace(command, "PARALLEL_REQUESTS", 1)  # one thread at a time can run the event loop
        self.replace(command, "time", SimpleNamespace(sleep=self._sleep, monotonic=self.loop.time))

    def start(self, *names, **settings):
        for name in names:
            super().start(name, **settings)
            self.wait(0.37)

    def export(self, *arguments):
        """Run the command on the first host."""
        first = self.running[0]
        self._command_started = self.loop.now
        options = ["--url", first.url, "--key-file", str(first.key_file)]
        return CliRunner().invoke(export, [*options, *arguments], catch_exceptions=False)

    def _is_local(self, source, target):
        sites = {host.address.host: name[0] for name, host in self.hosts.items()}
        return sites[source.host] == sites[target.host]

    def _sleep(self, seconds):
        for _ in range(seconds):
            self.wait(1)
            for at in [at for at in self.meanwhile if self._command_started + at <= self.loop.now]:
                self.meanwhile.pop(at)()
