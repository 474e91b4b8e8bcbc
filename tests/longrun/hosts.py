"""Runs the real agent on simulated hosts, in virtual time.

Each host runs `priomon_node.run.Program` with its own settings, key and state folder. Only the
edges are replaced: the clocks, the UDP socket, threads, the kernel's view of memory and disks, the
probes of shared checks, and the process that sends a notification.
"""

import asyncio
import contextvars
import hashlib
import json
import os
import random
import secrets
import time
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager
from functools import partial
from random import Random
from types import SimpleNamespace
from unittest.mock import patch

from priomon_core.identity import Address
from priomon_node import agent, run
from priomon_node.alerts import ChannelError
from priomon_node.alerts.delivery.channel import SubprocessTransport
from priomon_node.checks.service import CheckService
from priomon_node.concurrency import Worker
from priomon_node.data_usage import DataUsage
from priomon_node.logs import Log
from priomon_node.measure import samples
from priomon_node.measure.storage import Storage
from priomon_node.measure.system import Memory
from priomon_node.network.invitations import Invitations
from priomon_node.network.seal import Seal
from priomon_node.network.tokens import Tokens
from priomon_node.settings.agent import load
from priomon_node.web.api import create_app
from priomon_node.web.streams import EventSource
from tests.support.app_client import call_app
from tests.support.checking_cluster import FakeInternet

START_TIME = 1_800_000_000  # Unix seconds
PORT = 7946
LATENCY_SECONDS = 0.005
PACKET_LOSS = 0.01
SEND_SECONDS = 0.3  # for one notification
MAX_CLOCK_ERROR_SECONDS = 2.0
DISK_BLOCKS = 25_000_000
CLUSTER_KEY = "c2VlZGVkLWtleS1mb3ItdGhlLWxvbmctcnVuLXRlc3Q="
ADMIN_TOKEN = "long-run-admin-token-0123456789abcdef"

current_host = contextvars.ContextVar("current_host", default=None)


class World:
    """The clock, the network and the notification receiver that all hosts share."""

    def __init__(self, loop, folder, seed, log_stream=None):
        self.loop = loop
        self.folder = folder
        self.random = Random(f"world {seed}")
        self.log_stream = log_stream
        self.skipped_seconds = 0.0
        self.sockets = {}  # by address
        self.isolated = set()  # hosts on the small side of a partition
        self.packet_loss = PACKET_LOSS
        self.internet = FakeInternet()
        self.receiver_is_up = True
        self.on_message = lambda message: None
        self.errors = []  # unexpected exceptions in agents
        # A hash of all datagrams and notifications, to compare two runs.
        self.trace = hashlib.blake2b(digest_size=8)
        self.token_file = folder / "admin.token"
        self.token_file.write_text(ADMIN_TOKEN)
        self.token_file.chmod(0o600)

    def time(self):
        """Return the seconds since the start of the run."""
        return self.loop.time() + self.skipped_seconds

    def skip(self, seconds):
        """Move every clock forward, as if all hosts had been suspended together."""
        self.skipped_seconds += seconds

    def deliver(self, data, sender, target):
        self.trace.update(f"{self.time()} {sender.address} {target} {len(data)}".encode())
        receiver = self.sockets.get(target)
        if receiver is None or self.random.random() < self.packet_loss:
            return
        if (sender in self.isolated) == (receiver.host in self.isolated):
            self.loop.call_later(
                LATENCY_SECONDS,
                receiver.receive,
                data,
                sender.address,
                context=receiver.host.context,
            )

    async def send_notification(self, message, is_current):
        await asyncio.sleep(SEND_SECONDS)
        if not is_current():
            raise ChannelError("the alert changed", is_outdated=True)
        if not self.receiver_is_up:
            raise ChannelError("connection refused")
        self.trace.update(json.dumps(message).encode())
        self.on_message(message)
        return "200"

    @contextmanager
    def installed(self):
        """Connect the agent's code to this world."""

        def wall_clock():
            host = current_host.get()
            return START_TIME + self.time() + (host.clock_error if host else 0.0)

        def boot_clock_ns(_clock):
            return round((self.time() - current_host.get().boot_time) * 1e9)

        def call_inline(_worker, work):
            outcome = Future()
            try:
                outcome.set_result(work())
            except Exception as error:
                outcome.set_exception(error)
            return outcome

        async def send(_transport, _channel, message, is_current):
            return await self.send_notification(message, is_current)

        async def is_reachable(_transport, _channel):
            return self.receiver_is_up

        async def probe(check, policy):
            host = current_host.get()
            return await self.internet.probe(host, check.target.host, check.timeout_seconds, policy)

        # Nonces must come from the seed too. A channel is stored encrypted, and the hash of the
        # ciphertext decides in which order agents exchange it.
        nonces = Random(self.random.random())
        random.seed(self.random.random())
        replacements = [
            (os, "urandom", nonces.randbytes),
            (secrets, "token_bytes", nonces.randbytes),
            (time, "time", wall_clock),
            (time, "time_ns", lambda: round(wall_clock() * 1e9)),
            (time, "clock_gettime_ns", boot_clock_ns),
            (os, "fsync", lambda descriptor: None),
            (os, "statvfs", lambda path: current_host.get().statvfs(path)),
            (Worker, "submit", call_inline),
            (SubprocessTransport, "send", send),
            (SubprocessTransport, "is_reachable", is_reachable),
            (samples, "collector_classes", lambda: [Memory, Storage]),
            (samples, "this_machine", lambda *_: current_host.get().kernel),
            (run, "CheckService", partial(CheckService, probe=probe)),
            (run, "SystemRandom", lambda: Random(self.random.random())),
            (
                run,
                "bind",
                lambda address: SimpleNamespace(getsockname=lambda: address, close=lambda: None),
            ),
            (run, "UdpTransport", lambda bound, protocol: Socket(current_host.get(), protocol)),
            (
                agent,
                "send_from_new_port",
                lambda data, target: self.deliver(data, current_host.get(), target),
            ),
        ]
        # These classes bind the real clock and generator as default arguments when they are
        # imported.
        substitutes = {getattr(owner, name): new for owner, name, new in replacements}
        for constructor in (DataUsage.__init__, Invitations.__init__, Seal.__init__):
            defaults = tuple(substitutes.get(value, value) for value in constructor.__defaults__)
            replacements.append((constructor, "__defaults__", defaults))
        with ExitStack() as stack:
            for owner, name, replacement in replacements:
                stack.enter_context(patch.object(owner, name, replacement))
            yield


class Socket(asyncio.DatagramTransport):
    def __init__(self, host, protocol):
        super().__init__()
        self.host = host
        self.protocol = protocol
        host.world.sockets[host.address] = self
        protocol.connection_made(self)

    def receive(self, data, source):
        self.protocol.datagram_received(data, source)

    def sendto(self, data, addr=None):
        self.host.world.deliver(bytes(data), self.host, Address(*addr))

    def close(self):
        del self.host.world.sockets[self.host.address]
        self.protocol.connection_lost(None)


class HostLog(Log):
    """A log that writes to the world's stream, if it has one, and records unexpected exceptions."""

    def __init__(self, host):
        self.listeners = []
        self._logger = self
        self._host = host

    def log(self, level, message, extra, exc_info=None):
        world = self._host.world
        if exc_info is not None:
            world.errors.append(exc_info)
        if world.log_stream is not None:
            print(
                f"{world.time():10.1f} {self._host.name}: {message} {extra['fields']}",
                file=world.log_stream,
            )

    def debug(self, message, /, **fields):
        pass

    def info(self, message, /, *, error=None, **fields):
        self.log(0, message, {"fields": fields}, error)

    warning = error = info


class Host:
    """A machine with memory, file systems and a state folder.

    Its agent can be started, stopped and cut off from power.
    """

    def __init__(self, world, number, name, mount_points, guest=False):
        self.world = world
        self.name = name
        self.guest = guest
        self.address = Address(f"127.1.{number // 250}.{number % 250 + 1}", PORT)
        self.folder = world.folder / f"host{number}"
        self.clock_error = world.random.uniform(-MAX_CLOCK_ERROR_SECONDS, MAX_CLOCK_ERROR_SECONDS)
        self.boot_time = 0.0
        self.program = None
        self.started = 0.0
        # Percent used; the mount points must exist as folders on the real machine.
        self.disks = dict.fromkeys(mount_points, 40.0)
        self.context = contextvars.copy_context()
        self.context.run(current_host.set, self)
        (self.folder / "proc/self").mkdir(parents=True)
        (self.folder / "proc/filesystems").write_text("\text4\n")
        mounts = [
            f"{index} 1 8:{index} / {path} rw - ext4 /dev/sda{index} rw\n"
            for index, path in enumerate(mount_points, 1)
        ]
        (self.folder / "proc/self/mountinfo").write_text("".join(mounts))
        self.set_memory(40.0)

    def set_memory(self, percent):
        self.memory = percent
        available = round(10_000 * (100 - percent))
        (self.folder / "proc/meminfo").write_text(
            f"MemTotal: 1000000 kB\nMemAvailable: {available} kB\n"
        )

    def statvfs(self, path):
        free = round(DISK_BLOCKS * (1 - self.disks[str(path)] / 100))
        return os.statvfs_result((4096, 4096, DISK_BLOCKS, free, free, 1000, 900, 900, 0, 255))

    async def start(self, seeds):
        self.boot_time = self.world.time() - self.world.random.uniform(20, 60)
        await self._on_host(self._start(seeds))

    async def stop(self):
        """Stop the agent as SIGTERM does."""
        await self._on_host(self._stop())

    async def crash(self):
        """Cut the power: the agent neither announces that it leaves nor saves anything."""
        await self._on_host(self._crash())

    async def request(self, method, path, body=None):
        """Send an admin's request to the agent's HTTP API; it must succeed."""
        await self._on_host(self._request(method, path, body))

    def _on_host(self, coroutine):
        return self.world.loop.create_task(coroutine, context=self.context.copy())

    async def _start(self, seeds):
        self.kernel = samples.Machine("host", (), self.folder)
        environment = {
            "PRIOMON_NAME": self.name,
            "PRIOMON_BIND": str(self.address),
            "PRIOMON_ADVERTISE": str(self.address),
            "PRIOMON_SEEDS": ",".join(str(seed.address) for seed in seeds),
            "PRIOMON_STATE_DIR": str(self.folder / "state"),
            "PRIOMON_KEY": CLUSTER_KEY,
            "PRIOMON_TAGS": "guest=yes" if self.guest else f"host={self.name}",
            "PRIOMON_DISABLE": "cpu,network",
            "PRIOMON_HISTORY": "off",
            "PRIOMON_HTTP": "off",
        }
        self.kernel.read(0, {"storage"})
        settings = samples.add_detected_metrics(load({}, environment)[0])
        program = run.Program(
            settings, environment, HostLog(self), asyncio.Event(), lambda: settings
        )
        await program.connect()
        program.agent.start()
        program.supervisor.start(program.background_tasks(), program.periodic_checks())
        self.program, self.started = program, self.world.time()

    async def _stop(self):
        program, self.program = self.program, None
        program.agent.leave()
        await program.supervisor.stop()
        await program.save()
        program.transport.close()

    async def _crash(self):
        program, self.program = self.program, None
        program.transport.close()
        await program.supervisor.stop()

    async def _request(self, method, path, body):
        app = create_app(
            self.program, Tokens(None, self.world.token_file), EventSource(), lambda: None
        )
        status, response = await call_app(app, method, path, body or {}, ADMIN_TOKEN)
        assert status == 200, f"{method} {path} on {self.name} at {self.world.time()}: {response}"
