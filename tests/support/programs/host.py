"""Starts, stops and calls the agent on one host, and gives access to its parts."""

import asyncio
import contextvars
import heapq
import json
from operator import attrgetter
from traceback import format_exception

from priomon_core.state.description import THIS_RELEASE, format_description
from priomon_node.measure import samples
from priomon_node.run import run
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import load
from tests.support.app_client import call_app
from tests.support.programs.hardware import Hardware

HTTP_PORT = 7947
INSTANT_SECONDS = 1e-6  # lets all callbacks run that are ready

current_host = contextvars.ContextVar("current_host", default=None)


def _part(path):
    return property(attrgetter(f"program.monitor.{path}"))


class Host:
    """A machine with a settings file, a key file and a state directory.

    `settings` override those of the cluster, from the next start or reload on. `clock_error` and
    `boot_time` shift the clocks that the agent sees, and those within `call`.
    """

    agent = property(attrgetter("program.agent"))
    history = _part("history")
    evaluator = _part("alerting.evaluator")
    dispatcher = _part("alerting.dispatcher")
    shared = _part("alerting.shared_config")
    checks = _part("checks")
    heartbeats = _part("heartbeats")
    job_output = _part("job_output")
    inventory = _part("inventory")
    configuration = _part("configuration")
    recordings = _part("recordings")

    def __init__(self, cluster, name, address):
        self.cluster = cluster
        self.name = name
        self.address = address
        self.settings = {}
        self.clock_error = self.boot_time = 0.0
        self.boots = 0
        self.folder = cluster.folder / name
        self.key_file = self.folder / "cluster.key"
        self.state_dir = self.folder / "state"
        self.hardware = Hardware(self.folder)
        self.context = contextvars.copy_context()
        self.context.run(current_host.set, self)
        self.program = self.app = self.signals = self.collectors = None  # each start sets these
        self._process = None
        self._paused_timers = []

    # Power

    @property
    def is_running(self):
        return self._process is not None and not self._process.done()

    def start(self):
        """Start the agent, and wait until it is ready."""
        assert not self.is_running, f"{self.name} is already running"
        self._write_settings()
        self.run(self._start())

    def stop(self):
        """Send SIGTERM, and wait until the agent has exited."""
        self.signals["TERM"]()
        self.cluster.run(self._process)

    def crash(self):
        """Cut the power: the agent neither announces that it leaves nor saves anything."""
        self._paused_timers = []
        self.boots += 1
        self.run(self._crash())

    def reload(self, **settings):
        """Change these settings, rewrite the settings file and the key file, and send SIGHUP."""
        self.settings |= settings
        self._write_settings()
        self.signals["HUP"]()
        self.cluster.wait(INSTANT_SECONDS)
        problems = list(self.program.reloader.describe_problems())
        assert not problems, problems

    def suspend(self):
        """Take this host's timers out of the event loop."""
        loop = self.cluster.loop
        self.cluster.wait(INSTANT_SECONDS)
        own = [timer for timer in loop._scheduled if timer._context.get(current_host) is self]
        self._paused_timers = [(timer, timer.when() - loop.now) for timer in own]
        paused = set(map(id, own))
        loop._scheduled[:] = [timer for timer in loop._scheduled if id(timer) not in paused]
        heapq.heapify(loop._scheduled)

    def resume(self):
        """Put the timers back. As on Linux, they have not counted the time in suspend."""
        loop = self.cluster.loop
        for timer, remaining in self._paused_timers:
            timer._when = loop.now + remaining
            heapq.heappush(loop._scheduled, timer)
        self._paused_timers = []

    def claim_release(self, version):
        """Tell the peers that this agent runs another release."""
        metrics = self.agent.metrics
        release = THIS_RELEASE._replace(version=version)
        about = format_description(metrics, budget=self.agent.identity.budget, release=release)
        self.call(self.agent.set_description, metrics, about)

    # Calls

    @property
    def url(self):
        return f"http://{self.program.http}"

    def request(self, method, path, body=None, token="admin", **options):
        """Send a request to the HTTP API. Return the status and the JSON of the response."""
        if body is None and method == "POST":
            body = {}
        return self.run(call_app(self.app, method, path, body, token, **options))

    def expect(self, method, path, body=None):
        """Send an admin's request that must succeed, and return its response."""
        status, response = self.request(method, path, body)
        assert status == 200, f"{method} {path} on {self.name}: {response}"
        return response

    def run(self, coroutine):
        """Run a coroutine on this host, and return its result."""
        loop = self.cluster.loop
        return loop.run_until_complete(loop.create_task(coroutine, context=self.context.copy()))

    def call(self, function, *arguments):
        """Call a function in the agent's event loop, and return its result."""

        async def call():
            return function(*arguments)

        return self.run(call())

    # The process

    def default_settings(self):
        return {
            "name": self.name,
            "bind": str(self.address),
            "http": f"{self.address.host}:{HTTP_PORT}",
            "key_file": str(self.key_file) if self.cluster.keys else None,
            "insecure": not self.cluster.keys,
            "state_dir": str(self.state_dir),
        }

    def _write_settings(self):
        self.key_file.touch(0o600)
        self.key_file.write_text("".join(f"{key.text}\n" for key in self.cluster.keys))
        settings = self.default_settings() | self.cluster.settings | self.settings
        given = {name: value for name, value in settings.items() if value is not None}
        (self.folder / "agent.yaml").touch(0o600)
        (self.folder / "agent.yaml").write_text(json.dumps(given, default=self._encode_channel))

    def _encode_channel(self, channel):
        self.cluster.transport.channels[channel.address] = channel
        return {"channel": channel.address, **channel.options}

    def _read_settings(self):
        return samples.add_detected_metrics(load({}, {}, self.folder / "agent.yaml")[0])

    async def _start(self):
        self.collectors = HostCollectors(self)
        ready = self.cluster.loop.create_future()
        read, features = self._read_settings, self.cluster.features
        self._process = asyncio.create_task(
            run(read(), {}, HostLog(self), read, self._extend, ready.set_result, features)
        )
        await asyncio.wait([ready, self._process], return_when=asyncio.FIRST_COMPLETED)
        if self._process.done():
            self._process.result()  # raises the error that ended it
        self._process.add_done_callback(asyncio.Task.result)  # passes a later error to the loop

    def _extend(self, program):
        self.program = program
        self.cluster.prepare(self)
        return ()

    async def _crash(self):
        async def save_nothing():
            pass

        self.program.save = save_nothing
        self.program.transport.close()
        await self.program.supervisor.stop()
        await self._process
        if self.program.monitor is not None and self.history is not None:
            self.history._archive.close()


class HostCollectors(samples.Machine):
    """The real collectors, reading a host's hardware."""

    def __init__(self, host):
        self._host = host
        super().__init__("host", (), host.hardware.root)

    def read(self, *arguments, **options):
        # A test that calls an agent directly can restart its timer outside the host's context.
        self._host.context.copy().run(super().read, *arguments, **options)


class HostLog(Log):
    """An agent's log, which goes to the cluster's."""

    def __init__(self, host):
        self.listeners = []
        self._logger = self
        self._host = host

    def log(self, level, message, extra, exc_info=None):
        text = f"{self._host.name}: {message} {extra['fields']}"
        self._host.cluster.log(text)
        if exc_info is not None:
            self._host.cluster.errors.append("".join([text, "\n", *format_exception(exc_info)]))

    def set_level(self, level):
        pass

    def debug(self, message, /, **fields):
        pass

    def info(self, message, /, *, error=None, **fields):
        self.log(0, message, {"fields": fields}, error)

    warning = error = info
