"""A real agent that believes in machines which do not exist, for tests and pictures of what it
shows.

python -m tests.support.demo_cluster 20 --http 127.0.0.1:7950

It has a past: six hours of history, a machine that died six minutes ago, and one whose disk fills.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import replace
from random import Random
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from priomon_core.config import SECOND
from priomon_core.description import format_description
from priomon_core.filter import Change, Publisher
from priomon_core.identity import Address, Identity
from priomon_core.messages import Claim, State, Update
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
from priomon_core.shared.filesystems import FileSystem, publish_filesystems
from priomon_core.shared.status import StatusStore
from priomon_node.logs import Log
from priomon_node.run import Program, run
from priomon_node.settings.agent import load
from priomon_node.settings.rules import BUILT_IN_RULES as RULES

if TYPE_CHECKING:
    from starlette.routing import Route

    from priomon_node.history.service import History

PAST = 6 * 3600  # seconds
STEP = 10  # seconds between two samples in the past
DIED = 380  # seconds ago
FULL_DISKS = [
    FileSystem("/", 64 * 10**9, 25 * 10**9, 39.1),
    FileSystem("/srv/films", 4 * 10**12, 3860 * 10**9, 96.5),
    FileSystem("/srv/photos", 10**12, 997 * 10**9, 99.7),
]
GPUS = GPU, GPU_MEMORY, GPU_TEMPERATURE


class Usual(NamedTuple):
    """What a machine does on average: cpu, memory and storage in %, network in B/s; and how many %
    its disk gains an hour.
    """

    cpu: float
    memory: float
    network: float
    storage: float
    growth: float = 0.0


FLEET = {
    "gateway": Usual(6, 31, 2.6e6, 22),
    "web-1": Usual(34, 48, 9e5, 41),
    "web-2": Usual(38, 51, 1.1e6, 43),
    "web-3": Usual(71, 88, 8e5, 44),
    "web-4": Usual(31, 47, 9e5, 40),
    "db-1": Usual(23, 72, 6e5, 92.5, 0.95),
    "db-2": Usual(17, 69, 4e5, 61),
    "cache": Usual(12, 83, 1.9e6, 12),
    "queue": Usual(9, 38, 3e5, 27),
    "build-1": Usual(66, 57, 2e5, 70),
    "build-2": Usual(48, 44, 1e5, 66),
    "gpu-1": Usual(84, 62, 3e5, 55),
    "gpu-2": Usual(79, 58, 3e5, 52),
    "gpu-3": Usual(4, 11, 1e4, 34),
    "nas": Usual(7, 24, 3.4e6, 81),
    "backup": Usual(3, 16, 5e4, 74),
    "office-pi": Usual(11, 35, 2e4, 38),
    "roof-pi": Usual(14, 42, 2e4, 29),
    "garden-pi": Usual(9, 33, 1e4, 31),
    "mail": Usual(8, 46, 8e4, 57),
}


class Machine:
    """A machine whose values wander around the usual ones.

    One that is `restless` publishes at every look.
    """

    def __init__(
        self,
        identity: Identity,
        usual: Usual,
        metrics: Sequence[Metric],
        random: Random,
        restless: bool = False,
    ) -> None:
        self.identity = identity
        self.usual = usual
        self.version = 0
        self.values = [
            usual.cpu,
            usual.memory,
            usual.network,
            usual.storage - usual.growth * PAST / 3600,
        ]
        self._load = 0.0  # how far it is from its usual load, in its usual spread
        self._random = random
        self._metrics = metrics
        self.values += self._further()
        self._publisher = Publisher(metrics)
        self._restless = restless

    def live(self, seconds: float) -> None:
        """Go on for so long."""
        random, usual, part = self._random, self.usual, min(seconds / 150, 1.0)
        self._load += random.gauss(0, part**0.5) - self._load * part
        if random.random() < seconds / 1500:
            self._load += 3.0  # somebody wants something
        cpu = usual.cpu * (1 + 0.22 * self._load) + random.gauss(0, 1.0)
        memory = self.values[1] + (usual.memory + self._load - self.values[1]) * part * 0.2
        network = usual.network * 2.0 ** (0.5 * self._load + random.gauss(0, 0.2))
        storage = self.values[3] + usual.growth * seconds / 3600
        self.values = [min(max(cpu, 0.5), 99.0), memory, network, min(storage, 99.0)]
        self.values += self._further()

    def _further(self) -> list[float]:
        """What it has beside the built-in metrics, as far as that follows from them."""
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

    def publish(self, now: int) -> tuple[Change, ...]:
        """What is worth telling at `now` (ns)."""
        changes = self._publisher.select(self.values, now)
        if self._restless:
            return tuple(
                (i, metric.level(value))
                for i, (metric, value) in enumerate(zip(self._metrics, self.values, strict=True))
            )
        return tuple(changes)


class Pretence:
    """Makes the agent of `program` believe in `count` machines, itself among them."""

    def __init__(self, program: Program, count: int, restless: bool) -> None:
        self._program = program
        self.agent: Any = program.agent
        self.history = program.history
        random, names = Random(11), [*FLEET][:count]
        names += [
            f"{('edge', 'shop', 'rack', 'sensor')[i % 4]}-{i // 4 + 1}"
            for i in range(count - len(names))
        ]
        self.machines = {}
        for number, name in enumerate(names):
            usual = FLEET.get(name) or Usual(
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
            self.machines[name] = Machine(identity, usual, metrics, random, restless)
        self.own = next(iter(self.machines.values()))
        self.agent._sample = lambda now: self.own.values

    def _hear(self, machine: Machine) -> None:
        """Let the agent hear what a machine publishes."""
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

    def remember(self, history: History) -> None:
        """Live through the past, by clocks that are set back."""
        clock, began, today = self.agent.now_ns, self.agent.now_ns(), time.time_ns()
        history._recorder._tracks.clear()  # what was measured of the real machine until now
        for ago in range(PAST, 0, -STEP):
            self.agent.now_ns = lambda ago=ago: began - ago * SECOND
            history._clock = history._recorder._clock = lambda ago=ago: today - ago * SECOND
            for machine in self.machines.values():
                machine.live(STEP)
                self._hear(machine)
            self.agent.replica.survey()
            if DIED - STEP < ago <= DIED and "web-3" in self.machines:
                # Or it would be no member.
                self.agent.registry.update(self.agent.now_ns(), round(today / SECOND) - ago)
                self._reap(self.machines.pop("web-3"))
        self.agent.now_ns, history._clock, history._recorder._clock = (
            clock,
            time.time_ns,
            time.time_ns,
        )

    def _reap(self, machine: Machine) -> None:
        membership, now = self.agent.detection.membership, self.agent.now_ns()
        witnesses = [each.identity.key for each in self.machines.values() if each is not self.own][
            :4
        ]
        for state in (State.SUSPECT, State.DEAD):
            for accuser in witnesses:
                membership.apply_claim(Claim(machine.identity.key, state, 0, accuser), now)
        self.agent.flush()

    def fill_disks(self, name):
        """Publish file systems, two of them full, in the name of another machine."""
        status = self.agent.node.stores.status
        theirs = StatusStore(None, lambda: name)
        theirs.table = status.table
        publish_filesystems(theirs, FULL_DISKS, self.agent.now_ns())

    async def live(self, full_disks=False) -> None:
        """Go on in the present."""
        if self.history is not None:
            self.remember(self.history)
            self._program.alerts.set_local_rules([replace(rule, wait=0.0) for rule in RULES])
        while True:
            for machine in self.machines.values():
                machine.live(1.0)
                self._hear(machine)
            self.agent.replica.survey()
            self.agent.last_heard = self.agent.now_ns()
            if full_disks:
                self.fill_disks("web-4")
            await asyncio.sleep(1)


@click.command()
@click.argument("count", type=int)
@click.option("--http", required=True)
@click.option("--http-token-file")
@click.option("--http-command-token-file")
@click.option("--key-file")
@click.option(
    "--restless", is_flag=True, help="All machines publish every second, and there is no past."
)
@click.option("--full-disks", is_flag=True, help="Two file systems of web-4 are full.")
def main(count: int, restless: bool, full_disks: bool, **serving: str | None) -> None:
    """Run the agent. Its rounds are an hour apart, so that it does not find out."""
    with TemporaryDirectory() as folder:
        given = {
            "name": next(iter(FLEET)),
            "bind": "127.0.0.1:0",
            "period": "3600",
            "sample_every": "1",
            "log_level": "warning",
        }
        settings, _ = load(given | serving | ({} if restless else {"state_dir": folder}), {})
        settings = replace(settings, metrics=(*BUILT_IN, LOAD, SWAP, TEMPERATURE))
        tasks: set[asyncio.Task[None]] = set()

        def extend(program: Program) -> Sequence[Route]:
            tasks.add(asyncio.ensure_future(Pretence(program, count, restless).live(full_disks)))
            return ()

        asyncio.run(run(settings, {}, Log("text", "warning"), extend=extend))


if __name__ == "__main__":
    main()
