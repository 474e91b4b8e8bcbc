"""Runs `priomon export --scenario` against real agents in virtual time.

It extends the hosts of tests/histories by sites, workloads and HTTP. The first letter of a host's
name is its site.
"""

import json
import math
from collections import defaultdict
from functools import partial
from random import Random
from types import SimpleNamespace
from urllib.parse import urlsplit

from click.testing import CliRunner

from priomon_monitor.configuration.commands import export
from priomon_monitor.recording import command
from priomon_node.client.http_client import Client
from priomon_node.measure.samples import Sampler
from priomon_node.web.streams import EventSource
from tests.histories.harness import Cluster, Host, current_host
from tests.histories.truth import Machine
from tests.support.app_client import call_app

LOCAL_SECONDS = 0.001
REMOTE_SECONDS = 0.04


class RecordedCluster(Cluster):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.local_loss = self.remote_loss = 0.0
        self.meanwhile = {}
        """Functions to call while the command waits, by the seconds since its start."""

    def start(self, names, **settings):
        for name in names.split():
            self.hosts[name] = RecordedHost(self, name, settings)
            self.hosts[name].start()
            self.wait(0.37)

    def export(self, *arguments):
        """Run the command on the first host."""
        first = next(iter(self.hosts.values()))
        self._command_started = self.loop.now
        options = ["--url", f"http://{first.program.http}", "--key-file", first.key_file]
        return CliRunner().invoke(export, [*options, *arguments], catch_exceptions=False)

    def deliver(self, data, sender, target):
        if socket := self.sockets.get(target):
            is_local = socket.host.name[0] == sender.name[0]
            if self.random.random() >= (self.local_loss if is_local else self.remote_loss):
                receive = partial(socket.receive, data, sender.address)
                delay = LOCAL_SECONDS if is_local else REMOTE_SECONDS
                self.loop.call_later(delay, receive, context=socket.host.context)

    def replacements(self):
        return [
            *super().replacements(),
            (Sampler, "__call__", lambda *_: current_host.get().sample()),
            (Client, "request", lambda *arguments, **_: self._request(*arguments)),
            (command, "PARALLEL_REQUESTS", 1),  # one thread at a time can run the event loop
            (command, "time", SimpleNamespace(sleep=self._sleep, monotonic=self.loop.time)),
        ]

    def _sleep(self, seconds):
        for _ in range(seconds):
            self.wait(1)
            for at in [at for at in self.meanwhile if self._command_started + at <= self.loop.now]:
                self.meanwhile.pop(at)()

    def _request(self, client, method, path, _field, body=None, _timeout=None):
        listening = {str(each.host.program.http): each.host for each in self.sockets.values()}
        address = urlsplit(client.url).netloc
        if address not in listening:
            raise client._error_from_exception(ConnectionRefusedError("Connection refused"))
        token = client._headers["Authorization"].split()[1]
        status, response = listening[address].serve(method, path, body, token)
        if status != 200:
            raise client._error_from_response(path, status, json.dumps(response))
        return response


class RecordedHost(Host):
    def __init__(self, cluster, name, settings):
        super().__init__(cluster, name)
        self.settings = {"http": f"{self.address.host}:7947"} | settings
        self.key_file = str(self._folder / "cluster.key")
        self.samples = defaultdict(list)
        """All values that the host has measured, by metric."""
        self._random = Random(name)
        self._cpu_deviation = (1, 3, 10)[len(cluster.hosts) % 3]

    @property
    def machine(self):
        return Machine(self.name)

    @property
    def program(self):
        return self._program

    def sample(self):
        names = [metric.name for metric in self.program.agent.metrics]
        for name in names:
            value = round(self._random.gauss(50, self._cpu_deviation if name == "cpu" else 0.1), 2)
            self.samples[name].append(value if name in self.program.samples.enabled else math.nan)
        return [self.samples[name][-1] for name in names]

    def serve(self, method, path, body, token):
        """Answer a request from another machine. Return the status and the JSON."""
        headers = {"host": f"{self.name}.invalid"}
        call = call_app(self._app, method, path, body, token, headers)
        if not self.cluster.loop.is_running():
            return self._run(call)
        try:  # another agent is asking, and its thread is a plain call here
            self.context.copy().run(call.send, None)
        except StopIteration as finished:
            return finished.value
        raise AssertionError(f"{path} did not answer at once")

    def _write_settings(self):
        super()._write_settings()
        file = self._folder / "agent.yaml"
        settings = json.loads(file.read_text()) | {"period": 1, "disable": [], "notify": []}
        file.write_text(json.dumps(settings | self.settings))

    async def _start(self):
        await super()._start()
        program = self.program
        program.http = program.settings.http
        program.tokens = self._own_tokens
        self._app = program.create_app(events=EventSource())
