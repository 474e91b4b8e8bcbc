"""The hosts, and the clock, network, sites and channels that they share."""

import asyncio
import os
from contextlib import ExitStack
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from priomon_core.state.identity import Address
from priomon_monitor.health.inspection.snapshot import INTERVAL_SECONDS
from priomon_node.cli import common
from priomon_node.client.http_client import Client
from priomon_node.cluster.data_keys import DATA_KEYS_FILE
from priomon_node.network.keys import Key
from tests.support.programs.channels import FakeChannel, FakeTransport
from tests.support.programs.edges import list_replacements
from tests.support.programs.host import Host
from tests.support.programs.internet import FakeInternet
from tests.support.virtual_cluster import LATENCY_SECONDS, VirtualLoop, VirtualNetwork

# A feature together with those that it needs. Fewer features take less CPU time.
ALERTS = ("alerts",)
CHECKS = (*ALERTS, "checks")
HEARTBEATS = (*CHECKS, "heartbeats")
HEALTH = (*ALERTS, "health")

START_TIME = 1_800_000_000  # Unix seconds
PORT = 7946
RAM_DISK = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None  # agents write many small files


class Cluster(VirtualNetwork):
    """Hosts whose agents run `features`, or all. `cluster[name]` returns or creates a host.

    Use it as a context manager. Leaving it fails if an agent has raised an unexpected exception.

    `settings` apply to all hosts, and None stands for the agent's default. Unless they say
    otherwise, the agents notify `channels`, keep no history, accept the tokens "admin" and
    "reader", and have the first host that starts as their seed.
    """

    host_class = Host
    network = "10.0.0."
    start_time = START_TIME

    def __init__(self, features=None, has_key=True, random_seed=0, **settings):
        super().__init__(VirtualLoop())
        self.features = features
        self.random = Random(random_seed)
        self.hosts = {}
        self.keys = [self.create_key()] if has_key else []
        self.internet = FakeInternet()
        self.transport = FakeTransport()
        self.channels = [FakeChannel()]
        self.latency = lambda source, target: LATENCY_SECONDS
        self.loss = lambda source, target: 0.0  # of datagrams only, whereas `cut` stops HTTP too
        self.unroutable = set()  # addresses to which sending fails at once
        self.logged = []
        self.errors = []
        self._exits = ExitStack()
        self.folder = Path(self._exits.enter_context(TemporaryDirectory(dir=RAM_DISK)))
        self.settings = {
            "notify": self.channels,
            "history": "off",
            "http_token_file": self._write_token("reader"),
            "http_command_token_file": self._write_token("admin"),
        } | settings

    def __enter__(self):
        for replacement in list_replacements(self):
            self.replace(*replacement)
        self.loop.set_exception_handler(lambda _, context: self.errors.append(str(context)))
        self.loop.create_task(self._run_root_services())
        return self

    def __exit__(self, *_):
        with self._exits:
            self._exits.callback(self.loop.close)
            for host in self.running:
                host.crash()
        assert not self.errors, "\n".join(self.errors)

    def replace(self, owner, name, substitute):
        """Replace an attribute for as long as the cluster exists."""
        self._exits.callback(setattr, owner, name, getattr(owner, name))
        setattr(owner, name, substitute)

    # Hosts

    def __getitem__(self, name):
        if name not in self.hosts:
            address = Address(f"{self.network}{len(self.hosts) + 1}", PORT)
            self.hosts[name] = self.host_class(self, name, address)
        return self.hosts[name]

    @property
    def running(self):
        """The hosts whose agents run. A renamed host has two names, but is listed once."""
        return [host for host in dict.fromkeys(self.hosts.values()) if host.is_running]

    @property
    def agents(self):
        return {host.name: host.agent for host in self.running}

    def start(self, *names, address=None, **settings):
        """Start agents. Their hosts keep the `settings`, and the IP `address` if one is given."""
        for name in names:
            host = self[name]
            host.settings |= settings
            if address is not None:
                host.address = Address(address, PORT)
            self.settings.setdefault("seeds", [str(host.address)])
            host.start()

    def prepare(self, host):
        """Do nothing. A subclass can override this to change an agent before it gossips."""

    def stop(self, *names):
        for name in names:
            self[name].stop()

    def crash(self, *names):
        for name in names:
            self[name].crash()

    def kill(self, name):
        """Kill an agent but not its machine, which then replies with "port unreachable"."""
        self.closed.add(self[name].address)
        self.crash(name)
        self[name].boots -= 1

    def power_cycle(self, *names):
        """Crash all agents, and start these. By default, start those that were running."""
        running = list(self.agents)
        self.crash(*running)
        self.start(*(names or running))

    def reload(self, **settings):
        """Change the common settings, and reload all agents."""
        self.settings |= settings
        for host in self.running:
            host.reload()

    def isolate(self, *names):
        """Cut these machines off from all others. Without names, end the partition."""
        inside = {self[name].address.host for name in names}
        self.cut = lambda source, target: (source.host in inside) != (target.host in inside)

    # Keys, channels and commands

    def create_key(self):
        return Key(self.random.randbytes(32))

    def lose_key(self):
        """Restart all agents with a new key, and without the means to decrypt their entries."""
        names = list(self.agents)
        self.stop(*names)
        for file in self.folder.glob(f"*/state/{DATA_KEYS_FILE.name}*"):
            file.unlink()
        self.keys = [self.create_key()]
        self.start(*names)

    @property
    def channel(self):
        return self.channels[0]

    def share(self, channel):
        """Add a `FakeChannel` to the cluster's configuration."""
        self.transport.channels[channel.address] = channel
        self.running[0].expect("POST", "/v1/alerts/channels", {"add": channel.address})

    def direct_commands_to(self, name):
        """Let the subcommands of `priomon` call an agent, as an admin."""
        self.replace(common, "open_client", lambda *_: Client(self[name].url, "admin"))

    # The surroundings of the agents

    def log(self, text):
        self.logged.append(text)

    def transmit(self, receive, source, target):
        if self.random.random() < self.loss(source, target):
            return
        context = self.endpoints[target].host.context
        self.loop.call_later(self.latency(source, target), receive, context=context)

    async def _run_root_services(self):
        while True:
            for host in self.hosts.values():
                if host.hardware.has_root_service:
                    host.context.run(host.hardware.write_report)
            await asyncio.sleep(INTERVAL_SECONDS)

    def _write_token(self, token):
        file = self.folder / f"{token}.token"
        file.touch(0o600)
        file.write_text(token)
        return str(file)
