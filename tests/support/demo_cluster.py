"""A real agent with simulated peers, for browser tests and screenshots.

    python -m tests.support.demo_cluster 20 --http 127.0.0.1:7950 --show trouble

It has a history, a machine that died six minutes ago, and a disk that is filling up. `--show` adds
all that the page can show (see demo_content.py), and with `healthy` takes the problems away. The
other options add only what one test needs.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from priomon_core.config import SECOND
from priomon_core.filter import Change, Publisher
from priomon_core.metrics import (
    BUILT_IN,
    GPU,
    GPU_MEMORY,
    GPU_TEMPERATURE,
    LOAD,
    SWAP,
    TEMPERATURE,
    Metric,
)
from priomon_core.shared.busiest import Consumer
from priomon_core.shared.filesystems import FileSystem, publish_filesystems
from priomon_core.shared.health import HealthItem
from priomon_core.shared.health import State as HealthState
from priomon_core.shared.status import StatusStore
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Claim, State, Update
from priomon_node.network.keys import Key, write_key
from priomon_node.run import Program, run
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import load
from priomon_node.settings.rules import BUILT_IN_RULES as RULES
from tests.support.demo_content import DEAD_MACHINE, DIED_SECONDS_AGO, DemoContent
from tests.support.sample_status import MARKUP, publish_status, sample_checks

if TYPE_CHECKING:
    from starlette.routing import Route

    from priomon_monitor.history.service import History

HISTORY_SECONDS = 6 * 3600
STEP_SECONDS = 10  # between two samples of the history
# A large cluster gets a shorter and coarser history, which takes less time to generate.
MAX_DETAILED_MACHINES = 20
COARSE_HISTORY_SECONDS, COARSE_STEP_SECONDS = 3600, 60
FULL_DISKS = [
    FileSystem("/", 64 * 10**9, 25 * 10**9, 39.1),
    FileSystem("/srv/films", 4 * 10**12, 3860 * 10**9, 96.5),
    FileSystem("/srv/photos", 10**12, 997 * 10**9, 99.7),
]
GPUS = GPU, GPU_MEMORY, GPU_TEMPERATURE


class Profile(NamedTuple):
    """A machine's average values. `network` is in B/s, and `growth` in % of storage per hour."""

    cpu: float
    memory: float
    network: float
    storage: float
    growth: float = 0.0


FLEET = {
    "gateway": Profile(6, 31, 2.6e6, 22),
    "web-1": Profile(34, 48, 9e5, 41),
    "web-2": Profile(38, 51, 1.1e6, 43),
    "web-3": Profile(71, 88, 8e5, 44),
    "web-4": Profile(31, 47, 9e5, 40),
    "db-1": Profile(23, 72, 6e5, 92.5, 0.95),
    "nas": Profile(7, 24, 3.4e6, 81),
    "db-2": Profile(17, 69, 4e5, 61),
    "cache": Profile(12, 83, 1.9e6, 12),
    "queue": Profile(9, 38, 3e5, 27),
    "build-1": Profile(66, 57, 2e5, 70),
    "build-2": Profile(48, 44, 1e5, 66),
    "gpu-1": Profile(84, 62, 3e5, 55),
    "gpu-2": Profile(79, 58, 3e5, 52),
    "gpu-3": Profile(4, 11, 1e4, 34),
    "backup": Profile(3, 16, 5e4, 74),
    "office-pi": Profile(11, 35, 2e4, 38),
    "roof-pi": Profile(14, 42, 2e4, 29),
    "garden-pi": Profile(9, 33, 1e4, 31),
    "mail": Profile(8, 46, 8e4, 57),
}


class Machine:
    """A simulated machine whose metrics drift randomly around the averages in its profile.

    A `restless` machine publishes on every sample.
    """

    def __init__(
        self,
        identity: Identity,
        profile: Profile,
        metrics: Sequence[Metric],
        random: Random,
        restless: bool = False,
    ) -> None:
        self.identity = identity
        self.profile = profile
        self.version = 0
        self.values = [
            profile.cpu,
            profile.memory,
            profile.network,
            profile.storage - profile.growth * HISTORY_SECONDS / 3600,
        ]
        self._load = 0.0  # deviation from the average load, in standard deviations
        self._random = random
        self._metrics = metrics
        self.values += self._derived_values()
        self._publisher = Publisher(metrics)
        self._restless = restless

    def advance(self, seconds: float) -> None:
        """Advance the values by `seconds`."""
        random, profile, part = self._random, self.profile, min(seconds / 150, 1.0)
        self._load += random.gauss(0, part**0.5) - self._load * part
        if random.random() < seconds / 1500:
            self._load += 3.0  # a burst of work
        cpu = profile.cpu * (1 + 0.22 * self._load) + random.gauss(0, 1.0)
        memory = self.values[1] + (profile.memory + self._load - self.values[1]) * part * 0.2
        network = profile.network * 2.0 ** (0.5 * self._load + random.gauss(0, 0.2))
        storage = self.values[3] + profile.growth * seconds / 3600
        self.values = [min(max(cpu, 0.5), 99.0), memory, network, min(storage, 99.0)]
        self.values += self._derived_values()

    def _derived_values(self) -> list[float]:
        """Return the optional metrics, derived from CPU and memory."""
        cpu, memory, *_ = self.values
        known = {
            LOAD: cpu / 70,
            SWAP: max(memory - 60, 0),
            TEMPERATURE: 38 + cpu / 2,
            GPU: cpu,
            GPU_MEMORY: memory,
            GPU_TEMPERATURE: 40 + cpu / 3,
        }
        return [known[metric] for metric in self._metrics[len(BUILT_IN) :]]

    def forget_published(self) -> None:
        """Make the next update have all values, as after a restart."""
        self._publisher = Publisher(self._metrics)

    def publish(self, now: int) -> tuple[Change, ...]:
        """Return the changes to publish at `now` (ns)."""
        changes = self._publisher.select(self.values, now)
        if self._restless:
            return tuple(
                (i, metric.level(value))
                for i, (metric, value) in enumerate(zip(self._metrics, self.values, strict=True))
            )
        return tuple(changes)


class DemoCluster:
    """Feeds the agent of `program` with updates for `count` machines, including the local one."""

    def __init__(self, program: Program, count: int, restless: bool, show: str | None) -> None:
        self._program = program
        self.agent: Any = program.agent
        self.history = program.monitor.history
        # The peers' addresses are made up, so nothing may be sent to them.
        self.agent.send = lambda payload, peer, purpose=None: len(payload)
        program.peer_client.find_obstacle = lambda peer: f"{peer.name} is a demo machine"
        fleet = FLEET
        if show:  # nas has the most to show, so even a small cluster gets it
            fleet = {name: FLEET[name] for name in ("gateway", "nas", "web-3", "db-1")} | FLEET
        if show == "healthy":
            fleet = fleet | {"db-1": FLEET["db-1"]._replace(storage=63, growth=0)}
        random, names = Random(11), [*fleet][:count]
        names += [
            f"{('edge', 'shop', 'rack', 'sensor')[i % 4]}-{i // 4 + 1}"
            for i in range(count - len(names))
        ]
        self.machines = {}
        for number, name in enumerate(names):
            profile = fleet.get(name) or Profile(
                *(random.uniform(*span) for span in ((3, 70), (15, 80), (1e4, 1e6), (10, 85)))
            )
            own = number == 0
            metrics = (*self.agent.metrics, *(GPUS if name.startswith("gpu") else ()))
            address = Address(f"10.0.{number // 250}.{number % 250 + 2}", 7946)
            identity = (
                self.agent.identity
                if own
                else Identity(name, 1, address, format_description(metrics))
            )
            self.machines[name] = Machine(identity, profile, metrics, random, restless)
        self.own = next(iter(self.machines.values()))
        self.content = DemoContent(program, self.machines, show == "trouble") if show else None
        self._has_dead_machine = show != "healthy"
        self.agent._sample = lambda now: self.own.values
        program.samples.machine.storage.filesystems = ()  # a full disk on this host would alert

    def _deliver(self, machine: Machine) -> None:
        """Store a machine's next update in the agent."""
        now, replica = self.agent.now_ns(), self.agent.replica
        if not (changes := machine.publish(now)):
            return
        if machine is self.own:
            replica.publish(changes, now)
            return
        machine.version += 1
        slot = replica.introduce(machine.identity)
        assert slot is not None
        replica.values.store(slot, Update(machine.version, 0, changes), now)
        replica.versions[slot] = machine.version

    def replay_history(self, history: History) -> None:
        """Generate the history by running the machines with the clocks set back."""
        clock, began, today = self.agent.now_ns, self.agent.now_ns(), time.time_ns()
        history._recorder._tracks.clear()  # discard the real machine's samples
        length, step = HISTORY_SECONDS, STEP_SECONDS
        if len(self.machines) > MAX_DETAILED_MACHINES:
            length, step = COARSE_HISTORY_SECONDS, COARSE_STEP_SECONDS
            for machine in self.machines.values():
                machine.advance(HISTORY_SECONDS - length)
        started, self.agent.started_ns = self.agent.started_ns, began - length * SECOND
        for ago in range(length, 0, -step):
            self.agent.now_ns = lambda ago=ago: began - ago * SECOND
            history._clock = history._recorder._clock = lambda ago=ago: today - ago * SECOND
            for name, machine in self.machines.items():
                machine.advance(step)
                if self.content and self.content.was_down(name, ago):
                    history._recorder.end(name)
                    machine.forget_published()
                else:
                    self._deliver(machine)
            if self.content:
                self.content.record_step(history, ago)
            self.agent.replica.survey()
            if self._has_dead_machine and ago <= DIED_SECONDS_AGO and DEAD_MACHINE in self.machines:
                # The machine must be registered as a member before it dies.
                self.agent.registry.update(self.agent.now_ns(), round(today / SECOND) - ago)
                self._declare_dead(self.machines.pop(DEAD_MACHINE))
        self.agent.started_ns = started
        self.agent.now_ns, history._clock, history._recorder._clock = (
            clock,
            time.time_ns,
            time.time_ns,
        )

    def _declare_dead(self, machine: Machine) -> None:
        membership, now = self.agent.detection.membership, self.agent.now_ns()
        accusers = [each.identity.key for each in self.machines.values() if each is not self.own][
            :4
        ]
        for state in (State.SUSPECT, State.DEAD):
            for accuser in accusers:
                membership.apply_claim(Claim(machine.identity.key, state, 0, accuser), now)
        self.agent.flush()

    def fill_disks(self, name):
        """Publish file systems, two of them full, in the name of another machine."""
        status = self.agent.node.stores.status
        theirs = StatusStore(None, lambda: name)
        theirs.table = status.table
        publish_filesystems(theirs, FULL_DISKS, self.agent.now_ns())

    def add_checks(self, with_failure):
        """List sample checks, which no machine probes."""
        samples = sample_checks(failure="shop.example answered HTTP 502 Bad Gateway")
        rows = [row for row in samples if with_failure or row["state"] == "up"]
        self._program.monitor.checks.rows = lambda: rows

    async def run(self, full_disks=False, health=False) -> None:
        """Generate the history, then update all machines every second."""
        if self.history is not None:
            self.replay_history(self.history)
            self._program.monitor.alerting.evaluator.rulebook.set_local(
                [replace(rule, wait=0.0) for rule in RULES]
            )
        if self.content:
            self.agent.registry.update(self.agent.now_ns(), int(time.time()))
            await self.content.install()
        if health:
            publish_status(self.agent, "nas")
            unhealthy = HealthItem("container", MARKUP, HealthState.FAILING, "is unhealthy")
            publish_status(self.agent, "web-1", [unhealthy], [Consumer("process", MARKUP, 9, 1e9)])
        while True:
            for machine in self.machines.values():
                machine.advance(1.0)
                self._deliver(machine)
            self.agent.replica.survey()
            self.agent.last_heard = self.agent.now_ns()
            if full_disks:
                self.fill_disks("web-4")
            await asyncio.sleep(1)


@click.command()
@click.argument("count", type=int)
@click.option("--http", required=True)
@click.option("--advertise", help="The address that the page shows for the real agent.")
@click.option("--http-token-file")
@click.option("--http-command-token-file")
@click.option("--key-file")
@click.option(
    "--restless", is_flag=True, help="All machines publish every second, and there is no history."
)
@click.option("--full-disks", is_flag=True, help="Two file systems of web-4 are full.")
@click.option("--health", is_flag=True, help="nas and web-1 report facts and health problems.")
@click.option("--checks", type=click.Choice(["up", "down"]), help="With down, one check fails.")
@click.option("--show", type=click.Choice(["healthy", "trouble"]), help="Add content to all views.")
def main(
    count: int,
    show: str | None,
    restless: bool,
    full_disks: bool,
    health: bool,
    checks: str | None,
    **serving: str | None,
) -> None:
    """Run the agent. Its gossip period is an hour, so it never probes the fake peers."""
    with TemporaryDirectory() as folder:
        given = {
            "name": next(iter(FLEET)),
            "bind": "127.0.0.1:0",
            "period": "3600",
            "sample_every": "1",
            "disable_health": "all",
            "log_level": "warning",
        }
        has_own_key = show and not serving["key_file"]
        if has_own_key:  # heartbeats need a key
            serving["key_file"] = f"{folder}/demo.key"
            write_key(Path(folder, "demo.key"), Key.generate())
        settings, _ = load(given | serving | ({} if restless else {"state_dir": folder}), {})
        settings = replace(settings, metrics=(*BUILT_IN, LOAD, SWAP, TEMPERATURE))
        tasks: set[asyncio.Task[None]] = set()

        def extend(program: Program) -> Sequence[Route]:
            if has_own_key and program.tokens.are_derived:
                program.tokens.permissions = {}  # nobody knows the passwords
            cluster = DemoCluster(program, count, restless, show)
            if checks:
                cluster.add_checks(with_failure=checks == "down")
            tasks.add(asyncio.ensure_future(cluster.run(full_disks, health)))
            return ()

        asyncio.run(run(settings, {}, Log("text", "warning"), extend=extend))


if __name__ == "__main__":
    main()
