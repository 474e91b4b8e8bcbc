"""Runs real agents on simulated hosts, in virtual time.

Each host runs `priomon_node.run.Program` with its own settings file, key file and state folder, and
is operated through its HTTP API. Only the edges are replaced: the clocks, the UDP socket, threads,
the kernel's view of memory and disks, the root service, probes, and the notification transport.
"""

import asyncio
import base64
import contextvars
import heapq
import json
import os
import random
import secrets
import time
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from unittest.mock import patch

from priomon_core.state.identity import Address
from priomon_monitor.alerts import wiring as alerts_wiring
from priomon_monitor.alerts.service import Alerting
from priomon_monitor.checks import wiring as checks_wiring
from priomon_monitor.checks.service import CheckService
from priomon_monitor.health.inspection.snapshot import Snapshot, write_snapshot
from priomon_monitor.heartbeats import ping_requests
from priomon_node import agent, run
from priomon_node.cluster.data_usage import DataUsage
from priomon_node.measure import samples
from priomon_node.measure.storage import Storage
from priomon_node.measure.system import Memory
from priomon_node.network import broadcast
from priomon_node.network.invitations import Invitations
from priomon_node.network.seal import Seal
from priomon_node.network.tokens import Tokens
from priomon_node.probes.result import Cause, ProbeResult
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import load
from priomon_node.state.root_snapshot import SNAPSHOT_PATH
from priomon_node.web.streams import EventSource
from tests.histories.conditions import CRON_GRACE_SECONDS, CRON_INTERVAL_SECONDS, RULE_WAIT_SECONDS
from tests.histories.history import (
    CLOCK_ERRORS,
    FILTERS,
    MOUNT_POINTS,
    PHONE_CHANNEL,
    SETTINGS_CHANNEL,
    SHARED_CHANNELS,
)
from tests.histories.receivers import Receivers, channel_url
from tests.support.app_client import call_app
from tests.support.inspected_site import inline_workers, item
from tests.support.virtual_cluster import VirtualLoop

START_TIME = 1_800_000_000  # Unix seconds
PORT = 7946
PERIOD_SECONDS = 2
LATENCY_SECONDS = 0.005
MAX_CLOCK_ERROR_SECONDS = 2.0
DISK_BLOCKS = 25_000_000
ADMIN_TOKEN = "histories-admin-token-0123456789abcdef"
SHOP_ADDRESS = "10.9.9.1"  # no socket is ever opened to it
SHOP = {"target": "https://shop.invalid/", "every": "10s", "timeout": "5s", "public": "Shop"}
DISK_FULL = {"rule": "disk_full", "above": 60, "for": f"{RULE_WAIT_SECONDS}s"}
CRON = {"every": f"{CRON_INTERVAL_SECONDS}s", "grace": f"{CRON_GRACE_SECONDS}s"}
# Housekeeping that has no bearing on alerts, and is left out to save CPU time.
UNRELATED_CHECKS = ("slow lines", "data budget", "own address", "health checks")

current_host = contextvars.ContextVar("current_host", default=None)


@contextmanager
def simulated_cluster(truth, on_message, on_error, log, subclass=None):
    """Yield a `Cluster` without hosts, while the agent's code is connected to it."""
    with TemporaryDirectory() as folder, ExitStack() as stack:
        cluster = (subclass or Cluster)(Path(folder), truth, on_message, on_error, log)
        stack.enter_context(inline_workers())
        for owner, name, replacement in cluster.replacements():
            stack.enter_context(patch.object(owner, name, replacement))
        with closing(cluster.loop):
            yield cluster


class Cluster:
    """The clock, network and receivers that all hosts share. They behave as `truth` says.

    It calls `on_message(channel, message)`, `on_error(text)` for an unexpected exception in an
    agent, and `log(text)`.
    """

    def __init__(self, folder, truth, on_message, on_error, log):
        self.loop = VirtualLoop()
        self.folder = folder
        self.truth = truth
        self.receivers = Receivers(truth, on_message)
        self.on_error, self.log = on_error, log
        self.random = Random(0)
        self.hosts = {}
        self.sockets = {}  # by address
        self.keys = [self._new_key()]
        self.token_file = folder / "admin.token"
        self.token_file.touch(0o600)
        self.token_file.write_text(ADMIN_TOKEN)
        self._rotation_stage = 0
        self._ping_paths = {}
        self.loop.set_exception_handler(lambda _, context: on_error(str(context)))

    def wait(self, seconds):
        self.loop.run_until_complete(asyncio.sleep(seconds))

    def host(self, name):
        if name not in self.hosts:
            self.hosts[name] = Host(self, name)
        return self.hosts[name]

    # What admins and jobs do

    def set_up(self):
        """Start the first machines, and give the cluster its channels, rules, check and jobs."""
        for name in self.truth.machines:
            self.host(name).start()
            self.wait(0.3)
        self.wait(3 * PERIOD_SECONDS)
        host = self.host("a1")
        requests = [
            *[("/v1/alerts/channels", {"add": channel_url(name)}) for name in SHARED_CHANNELS],
            ("/v1/alerts/rules", {"rule": "down", "severity": "off", "nodes": ["laptop*"]}),
            ("/v1/alerts/rules", DISK_FULL),
            ("/v1/silences", {"nodes": "*", "seconds": 60, "at": "in 100d", "reason": "move"}),
            ("/v1/check-definitions", {"checks": {"shop": SHOP}}),
        ]
        for path, body in requests:
            host.expect("POST", path, body)
        for name, schedule in {"backup": {"every": "300d"}, "cron": CRON}.items():
            response = host.expect("POST", "/v1/heartbeats", {"name": name, **schedule})
            self._ping_paths[name] = response["heartbeat"]["ping_path"]
        self.wait(10)

    def ping(self, name, job, outcome="success"):
        """Report a job's run to a machine. Return whether the machine recorded it."""
        path = self._ping_paths[job] + ("/fail" if outcome == "failure" else "")
        # All hosts have loopback addresses, from which an agent cannot tell who is calling.
        client = self.truth.host if job == "cron" else None
        with patch.object(ping_requests, "name_client", lambda *_: client or ""):
            status, response = self.hosts[name].request("GET", path)
        return status == 200 or "is saved" in response["error"]

    def administer(self, step):
        """Send the request for an admin's step. Return whether the agent accepted it."""
        match step:
            case "silence", _, target, seconds:
                request = "POST", "/v1/silences", {"nodes": target, "seconds": seconds}
            case "plan", _, target, delay, seconds:
                body = {"nodes": target, "seconds": seconds, "at": f"in {delay}s"}
                request = "POST", "/v1/silences", body
            case "depend", name, host, *is_inferred:
                job = {"name": "cron", **CRON, "depends": [] if is_inferred else [host]}
                self.hosts[name].expect("POST", "/v1/heartbeats", job)
                body = {"checks": {"shop": {**SHOP, "depends": [host]}}}
                request = "POST", "/v1/check-definitions", body
            case "quiet", _, minutes:
                hours = f"16:00-17:{minutes:02} Asia/Tokyo"  # where `START_TIME` is 17:00
                body = {"set": channel_url(PHONE_CHANNEL), "quiet_hours": hours}
                request = "POST", "/v1/alerts/channels", body
            case "add", _, channel:
                request = "POST", "/v1/alerts/channels", {"add": channel_url(channel)}
            case "filter", _, channel, name:
                label, address = f"http {channel}.invalid", channel_url(channel)
                address = address.replace("//", f"//:{round(self.loop.now)}@")
                body = {"set": label, "filter": FILTERS[name], "address": address}
                request = "POST", "/v1/alerts/channels", body
            case "remove", _, "disk_full":
                request = "POST", "/v1/alerts/rules", {"rule": "disk_full", "severity": "off"}
            case "remove", _, "shop" | "backup" as name:
                request = "DELETE", f"/v1/checks/{name}"
            case "remove", _, name if name in SHARED_CHANNELS:
                request = "POST", "/v1/alerts/channels", {"remove": channel_url(name)}
            case "remove", _, name:
                request = "DELETE", f"/v1/nodes/{name}"
        status, response = self.hosts[step[1]].request(*request)
        if status != 200:
            self.log(f"refused with {status}: {response['error']}")
        return status == 200

    def change_keys(self, kind):
        """Choose the keys that each agent reads at its next start or reload."""
        if kind == "replacement":
            self.keys, self._rotation_stage = [self._new_key()], 0
            return
        stages = ([*self.keys, self._new_key()], self.keys[::-1], self.keys[:1])
        self.keys = stages[self._rotation_stage]
        self._rotation_stage = (self._rotation_stage + 1) % len(stages)

    def _new_key(self):
        return base64.b64encode(self.random.randbytes(32)).decode()

    # What agents call

    def deliver(self, data, sender, target):
        socket = self.sockets.get(target)
        if socket is None or socket.host.machine not in sender.machine.contacts:
            return
        if self.random.random() >= self.truth.packet_loss:
            receive = partial(socket.receive, data, sender.address)
            self.loop.call_later(LATENCY_SECONDS, receive, context=socket.host.context)

    async def send(self, channel, message, is_current=lambda: True):
        """Deliver a notification, as `Transport.send` does."""
        return await self.receivers.send(current_host.get().machine, channel, message, is_current)

    async def is_reachable(self, channel):
        return self.receivers.is_reachable(current_host.get().machine, channel)

    async def _probe(self, check, _policy):
        if current_host.get().name in self.truth.without_dns:
            return ProbeResult(Cause.RESOLVER, "the lookup failed")
        cause, reason, seconds = {
            "works": (None, "", 0.1),
            "fails": (Cause.STATUS, "HTTP 502", 0.1),
            "hangs": (Cause.TIMEOUT, "no answer", check.timeout_seconds),
        }[self.truth.shop]
        await asyncio.sleep(seconds)
        return ProbeResult(cause, reason, seconds, addresses=(SHOP_ADDRESS,))

    def replacements(self):
        """Return the owner, name and substitute of everything that connects agents to the world."""
        loop = self.loop

        def wall_clock():
            host = current_host.get()
            return START_TIME + loop.now + (host.clock_error if host else 0.0)

        def boot_clock():
            host = current_host.get()
            return loop.now - (host.boot_time if host else 0.0)

        def bind(address):
            return SimpleNamespace(getsockname=lambda: address, close=lambda: None)

        def send_from_new_port(data, target):
            self.deliver(data, current_host.get(), target)

        # Nonces must be seeded too: the hash of a ciphertext decides the order of some exchanges.
        nonces = Random(1)
        replacements = [
            (os, "urandom", nonces.randbytes),
            (secrets, "token_bytes", nonces.randbytes),
            (random, "random", nonces.random),
            (time, "time", wall_clock),
            (time, "time_ns", lambda: round(wall_clock() * 1e9)),
            (time, "monotonic", boot_clock),
            (time, "clock_gettime_ns", lambda _clock: round(boot_clock() * 1e9)),
            (os, "fsync", lambda _descriptor: None),
            (os, "statvfs", lambda path: current_host.get().statvfs(path)),
            (samples, "collector_classes", lambda: [Memory, Storage]),
            (samples, "this_machine", lambda *_: current_host.get().kernel),
            (alerts_wiring, "Alerting", partial(Alerting, transport=self)),
            (checks_wiring, "CheckService", partial(CheckService, probe=self._probe)),
            (run, "SystemRandom", lambda: Random(self.random.random())),
            (broadcast, "SystemRandom", lambda: Random(self.random.random())),
            (run, "bind", bind),
            (run, "UdpTransport", lambda _socket, protocol: Socket(current_host.get(), protocol)),
            (agent, "send_from_new_port", send_from_new_port),
        ]
        # These classes bind the real clock and generator as default arguments.
        substitutes = {getattr(owner, name): new for owner, name, new in replacements}
        for constructor in (DataUsage.__init__, Invitations.__init__, Seal.__init__):
            defaults = tuple(substitutes.get(value, value) for value in constructor.__defaults__)
            replacements.append((constructor, "__defaults__", defaults))
        return replacements


class Socket(asyncio.DatagramTransport):
    def __init__(self, host, protocol):
        super().__init__()
        self.host = host
        self._protocol = protocol
        host.cluster.sockets[host.address] = self
        protocol.connection_made(self)

    def receive(self, data, source):
        if self.host.cluster.sockets.get(self.host.address) is self:
            self._protocol.datagram_received(data, source)

    def sendto(self, data, addr=None):
        self.host.cluster.deliver(bytes(data), self.host, Address(*addr))

    def close(self):
        del self.host.cluster.sockets[self.host.address]
        self._protocol.connection_lost(None)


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
            self._host.cluster.on_error(text)

    def set_level(self, level):
        pass

    def debug(self, message, /, **fields):
        pass

    def info(self, message, /, *, error=None, **fields):
        self.log(0, message, {"fields": fields}, error)

    warning = error = info


class Host:
    """A machine with memory, file systems, a root service and a state folder."""

    def __init__(self, cluster, name):
        number = len(cluster.hosts) + 1
        self.cluster = cluster
        self.name = name
        self.address = Address(f"127.1.0.{number}", PORT)
        self._usual_clock_error = cluster.random.uniform(-1, 1) * MAX_CLOCK_ERROR_SECONDS
        self.clock_error = self._usual_clock_error
        self.boot_time = 0.0
        self.extra_settings = {}
        self.context = contextvars.copy_context()
        self.context.run(current_host.set, self)
        self._folder = cluster.folder / f"host{number}"
        self._program = self._app = self._keys = self._garbled = None
        self._paused_timers = []
        (self._folder / "proc/self").mkdir(parents=True)
        (self._folder / "proc/filesystems").write_text("\text4\n")
        mounts = [
            f"{index} 1 8:{index} / {path} rw - ext4 /dev/sda{index} rw\n"
            for index, path in enumerate(MOUNT_POINTS, 1)
        ]
        (self._folder / "proc/self/mountinfo").write_text("".join(mounts))

    @property
    def machine(self):
        return self.cluster.truth.machines[self.name]

    # The hardware

    def refresh(self):
        """Write what the kernel and the root service report."""
        values, now = self.machine.values, self.cluster.loop.now
        available = 10_000 * (100 - values["memory"])
        meminfo = f"MemTotal: 1000000 kB\nMemAvailable: {available} kB\n"
        (self._folder / "proc/meminfo").write_text(meminfo)
        items = [
            item("container", "web", values["container"], f"is {values['container']}"),
            item("md", "md0", values["array"], f"is {values['array']}"),
        ]
        write_snapshot(self._folder, Snapshot(now - self.boot_time, items, frozenset(), [], {}))
        # The agent rereads the file when this time changes, and the real clock is too coarse.
        modified = self.cluster.random.randrange(10**18)
        os.utime(self._folder / SNAPSHOT_PATH, ns=(modified, modified))

    def statvfs(self, path):
        free = DISK_BLOCKS * (100 - self.machine.values[str(path)]) // 100
        return os.statvfs_result((4096, 4096, DISK_BLOCKS, free, free, 1000, 900, 900, 0, 255))

    def set_clock(self):
        if self.machine.clock == "1970":
            self.clock_error = 1 - START_TIME - self.cluster.loop.now
        else:
            self.clock_error = self._usual_clock_error + CLOCK_ERRORS[self.machine.clock]

    def garble(self, name):
        """Replace an entry of the configuration with one that no agent can parse."""
        program = self._program
        monitor = program.monitor
        owners = monitor.alerting.shared_config, monitor.checks.catalog, monitor.heartbeats
        tables = [owner.entries for owner in owners]

        async def garble():
            key, table = next(
                (key, table)
                for table in tables
                for key, each in table.read().items()
                if name == (each[0] if isinstance(each, tuple) else each.name)
            )
            self._garbled = program.agent.node.stores.config.find_long(key, 0)[key]
            table.write(key, '"of a later release"')

        self._run(garble())

    def ungarble(self):
        async def ungarble():
            agent, entry = self._program.agent, self._garbled
            agent.node.stores.config.put_long(entry.key, entry.text, agent.now_ns(), None)

        self._run(ungarble())

    def damage(self, pattern):
        for file in (self._folder / "state").glob(pattern):
            if file.is_file():
                file.write_bytes(file.read_bytes()[:-10])

    # Power

    def start(self):
        self.boot_time = self.cluster.loop.now - self.cluster.random.uniform(20, 60)
        self.set_clock()
        self.refresh()
        self._write_settings()
        self._run(self._start())

    def stop(self):
        """Stop the agent as SIGTERM does."""
        self._run(self._stop())

    def crash(self):
        """Cut the power: the agent neither announces that it leaves nor saves anything."""
        self._paused_timers = []
        self._run(self._crash())

    def suspend(self):
        """Take this host's timers out of the event loop."""
        loop = self.cluster.loop
        self.cluster.wait(1e-6)  # let the callbacks run that are ready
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
        self.refresh()
        if self._keys != self.cluster.keys:
            self.reload()

    def reload(self):
        async def reload():
            assert not self._program.reload()

        self._write_settings()
        self._run(reload())

    # The HTTP API

    def request(self, method, path, body=None):
        """Send an admin's request. Return the status and the JSON of the response."""
        return self._run(call_app(self._app, method, path, body or {}, ADMIN_TOKEN))

    def expect(self, method, path, body=None):
        """Send a request that must succeed, and return its response."""
        status, response = self.request(method, path, body)
        assert status == 200, f"{method} {path} on {self.name}: {response}"
        return response

    def list_configuration(self):
        """Return the names of the channels, shared rules, checks, jobs and plans of the agent."""
        alerts = self.expect("GET", "/v1/alerts")
        hosts = [each["channel"].split()[-1] for each in alerts["channels"]]
        rules = [each for each in alerts["rules"] if each["shared"]]
        return {
            *[host.removesuffix(".invalid") for host in hosts],
            *[each["rule"] for each in rules if each["nodes"] or each["severity"] != "off"],
            *[each["name"] for each in self.expect("GET", "/v1/checks")["checks"]],
            *[each["reason"] for each in self.expect("GET", "/v1/silences")["maintenance"]],
        }

    def read_status_page(self):
        """Return the public status page, or None if the agent has no public check."""
        status, html = self._run(call_app(self._app, "GET", "/status", parse=bytes.decode))
        return None if status == 404 else html

    def list_warnings(self):
        """Return the problems of the agent itself that its page shows."""
        notices = self.context.run(self._program.monitor.alerting.evaluator.notices)
        return [notice["text"] for notice in notices if notice["rule"] == "agent"]

    # The agent

    def _run(self, coroutine):
        loop = self.cluster.loop
        return loop.run_until_complete(loop.create_task(coroutine, context=self.context.copy()))

    def _write_settings(self):
        machine, folder = self.machine, self._folder
        self._keys = self.cluster.keys
        (folder / "cluster.key").touch(0o600)
        (folder / "cluster.key").write_text("".join(f"{key}\n" for key in self._keys))
        tags = [f"location={'b' if self.name.startswith('b') else 'a'}"]
        memory_full = {"above": 80 if machine.has_strict_rule else 95, "for": RULE_WAIT_SECONDS}
        settings = {
            "name": self.name,
            "tags": [*tags, "guest=yes"] if machine.is_guest else tags,
            "bind": str(self.address),
            "advertise": str(self.address),
            "seeds": [str(host.address) for host in self.cluster.hosts.values()],
            "key_file": str(folder / "cluster.key"),
            "state_dir": str(folder / "state"),
            "period": PERIOD_SECONDS,
            "disable": ["cpu", "network"],
            "disable_health": ["process"],
            "history": "off",
            "http": "off",
            "notify": [channel_url(SETTINGS_CHANNEL)],
            "alerts": {"memory_full": memory_full},
        }
        (folder / "agent.yaml").write_text(json.dumps(settings | self.extra_settings))

    def _read_settings(self):
        return samples.add_detected_metrics(load({}, {}, self._folder / "agent.yaml")[0])

    async def _start(self):
        self.kernel = samples.Machine("host", (), self._folder)
        self.kernel.read(0, {"storage"})
        settings = self._read_settings()
        program = run.Program(settings, {}, HostLog(self), asyncio.Event(), self._read_settings)
        await program.connect()
        program.agent.start()
        checks = program.periodic_checks().items()
        program.supervisor.start(
            program.background_tasks(),
            {name: check for name, check in checks if name not in UNRELATED_CHECKS},
        )
        self._own_tokens = program.tokens
        program.tokens = Tokens(None, self.cluster.token_file)
        self._program, self._app = program, program.create_app(events=EventSource())

    async def _stop(self):
        await self._program.finish()
        self._program.agent.leave()
        await self._program.supervisor.stop()
        await self._program.save()
        self._program.transport.close()

    async def _crash(self):
        self._program.transport.close()
        await self._program.supervisor.stop()
