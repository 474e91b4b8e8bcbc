"""Measures an idle agent in a large cluster.

    python -m benchmarks.agent.idle_cost status|incidents

One whole agent runs in real time, with its history, 100 checks and 100 heartbeats. The other
members exist only in its replica, and only answer its pings. In the case `status`, each of 2,000
members has 58 file systems and 40 containers that had failed before its agent started. In the case
`incidents`, 500 members have had 50,000 incidents, which are resolved.

The script prints the agent's share of a core at rest, and its peak memory after it has saved all
its files and answered the largest requests.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import resource
import secrets
import socket
import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import patch

from benchmarks.tables import format_table
from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.alerting.receipts import Receipt
from priomon_core.cluster.votes import Outcome, Vote, publish_votes, vote_stamp
from priomon_core.filter import Publisher
from priomon_core.metrics import BUILT_IN
from priomon_core.shared.entry import Entry
from priomon_core.shared.filesystems import FileSystem, publish_filesystems
from priomon_core.shared.health import Counts, HealthItem, State, publish_health
from priomon_core.shared.status import StatusStore
from priomon_core.shared.store import Writer
from priomon_core.state.description import THIS_RELEASE, format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Ask, Call, Update
from priomon_node import run
from priomon_node.agent import Agent
from priomon_node.client.peers import PeerClient
from priomon_node.network.keys import Key, write_key
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import load

CASES = {"status": (2000, 0), "incidents": (500, 50_000)}  # members and resolved incidents
FILESYSTEMS, CONTAINERS, CHECKS = 58, 40, 100
GENERATION = 1_800_000_000_000
WARM_UP_SECONDS = 20
LARGE_RESPONSES = ("/v1/overview", "/v1/alerts", "/v1/nodes", "/v1/http_sd", "/metrics")
TOKEN = secrets.token_hex(16)


class PretendedNetwork(asyncio.DatagramTransport):
    """The agent's transport. It sends nothing, and lets a member acknowledge each datagram."""

    def __init__(self, sock: socket.socket, agent: Agent) -> None:
        super().__init__()
        self.members: dict[Address, Identity] = {}
        self._socket = sock
        self._agent = agent
        agent.connection_made(self)
        agent.send_from_new_port = lambda data, target: None

    def sendto(self, data: Any, addr: Any = None) -> None:
        if member := self.members.get(Address(*addr)):
            asyncio.get_running_loop().call_soon(self._acknowledge, member)

    def _acknowledge(self, member: Identity) -> None:
        self._agent.node.receive(Call(member.key, Ask.ACK), member.address, self._agent.now_ns())
        self._agent.flush()

    def add_members(self, count: int) -> None:
        """Add members to the agent's replica, as if it had received their first updates."""
        agent, replica = self._agent, self._agent.replica
        levels = tuple(Publisher(BUILT_IN).select([20.0, 40.0, 2e5, 30.0], 0))
        description = format_description(BUILT_IN, release=THIS_RELEASE)
        for number in range(count):
            address = Address("127.0.0.1", 10_000 + number)
            member = self.members[address] = Identity(
                f"host-{number}", GENERATION, address, description
            )
            slot = replica.introduce(member)
            assert slot is not None
            replica.values.store(slot, Update(1, 0, levels), agent.now_ns())
            replica.versions[slot] = 1
        replica.survey()
        agent._update_known_peers()

    async def closed(self) -> None:
        await asyncio.Event().wait()

    def close(self) -> None:
        self._socket.close()


def new_status(member: Identity) -> StatusStore:
    return StatusStore(Writer(lambda: member.key, lambda *_: None), lambda: member.name)


def status_entries(member: Identity, filesystems: int, containers: int) -> Iterator[Entry]:
    """Yield the entries that a member publishes. No two members have the same numbers."""
    status = new_status(member)
    size = 10**12 + member.key
    mounted = [
        FileSystem(f"/srv/volumes/data-{index}", size, size * index // 100, index, 1.5)
        for index in range(1, filesystems + 1)
    ]
    publish_filesystems(status, mounted, 0)
    problem = "has failed: it exited with status 1"
    items = [
        HealthItem("container", f"shop-worker-{index}", State.FAILING, problem, preexisting=True)
        for index in range(containers)
    ]
    publish_health(status, {"container": Counts(failing=containers)}, items, 0, member.generation)
    for entry in status.table.dump(0):
        yield Entry(*json.loads(json.dumps(entry)))  # as from the wire, with objects of its own


def add_resolved_incidents(program: run.Program, member: Identity, count: int) -> None:
    """Record incidents that a channel was notified of, and that have ended."""
    ended, now = int(time.time()) - 3600, program.agent.now_ns()
    episode = Episode(2, "warning", ended - 600, ended, 1, reason="recovered")
    episodes = {
        Incident("container_failing", Subject.part(member.name, "container", f"job-{index}")).key: (
            episode._replace(
                problem=f"container job-{index} on {member.name} has failed",
                title=f"container job-{index} on {member.name} is running again",
            )
        )
        for index in range(count)
    }
    ledger = program.monitor.alerting.evaluator.ledger
    ledger.put_receipts("0123abcd", dict.fromkeys(episodes, Receipt(2, "warning", ended)), now)
    ledger.put_episodes(episodes, now)


def add_votes(program: run.Program, members: Iterable[Identity]) -> None:
    """Let each member report that the checks which it should probe are passing."""
    stores = program.agent.node.stores
    votes: dict[str, dict[str, tuple[str, Vote]]] = defaultdict(dict)
    for row in program.monitor.checks.rows():
        if check := program.monitor.checks.catalog.definitions.get(row["name"]):
            vote = vote_stamp(check.revision, GENERATION), Vote(Outcome.PASSING, seconds=0.05)
            for result in row["results"]:
                votes[result["node"]][row["name"]] = vote
    for member in members:
        status = new_status(member)
        publish_votes(status, votes[member.name], 0)
        stores.merge(stores.status.table, status.table.dump(0), program.agent.now_ns())


async def request(address: Address, path: str, body: object = None) -> int:
    """Send a request, and return the size of the response, which is not kept."""
    content = "" if body is None else json.dumps(body)
    reader, writer = await asyncio.open_connection(*address)
    writer.write(
        f"{'POST' if content else 'GET'} {path} HTTP/1.1\r\nHost: {address}\r\n"
        f"Authorization: Bearer {TOKEN}\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(content)}\r\nConnection: close\r\n\r\n{content}".encode()
    )
    status = await reader.readline()
    if b" 200 " not in status:
        sys.exit(f"{path}: {status + await reader.read()!r}")
    size = 0
    while data := await reader.read(1 << 16):
        size += len(data)
    writer.close()
    return size


def peak_megabytes() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 / 1e6


async def populate(program: run.Program, members: int, incidents: int) -> None:
    agent, network = program.agent, program.transport
    assert isinstance(network, PretendedNetwork)
    assert program.http is not None
    target = {"target": f"http://{program.http}/healthz"}
    checks = {f"site-{index}": target for index in range(CHECKS)}
    await request(program.http, "/v1/check-definitions", {"checks": checks})
    for index in range(CHECKS):
        await request(program.http, "/v1/heartbeats", {"name": f"job-{index}", "every": "1d"})

    network.add_members(members - 1)
    agent.registry.update(agent.now_ns(), int(time.time()))
    stores = agent.node.stores
    for member in network.members.values():
        sizes = (3, 0) if incidents else (FILESYSTEMS, CONTAINERS)
        stores.merge(stores.status.table, status_entries(member, *sizes), agent.now_ns())
        add_resolved_incidents(program, member, -(-incidents // len(network.members)))
        await asyncio.sleep(0)
    await asyncio.sleep(2)  # until the checks are assigned to members
    add_votes(program, network.members.values())


async def measure(program: run.Program, members: int, incidents: int, seconds: float) -> None:
    await populate(program, members, incidents)
    await asyncio.sleep(WARM_UP_SECONDS)
    began, cpu_began = time.monotonic(), time.process_time()
    await asyncio.sleep(seconds)
    share = (time.process_time() - cpu_began) / (time.monotonic() - began)
    stores = program.agent.node.stores
    alive = sum(machine.is_live for machine in program.monitor.alerting.evaluator.machines.values())
    rows = [
        ("Live members", f"{alive:,}"),
        ("Status and incident entries", f"{len(stores.status.table) + len(stores.incidents):,}"),
        ("Share of a core at rest", f"{share:.1%}"),
        ("Peak memory at rest", f"{peak_megabytes():.0f} MB"),
    ]
    await program.state.save(program.saved_files(), force=True)
    assert program.http is not None
    for path in LARGE_RESPONSES:
        await request(program.http, path)
    rows.append(("Peak memory after saving and serving everything", f"{peak_megabytes():.0f} MB"))
    print(format_table(("Measure", "Value"), rows))


async def main(folder: Path, members: int, incidents: int, seconds: float) -> None:
    token_file = folder / "admin.token"
    token_file.touch(0o600)
    token_file.write_text(TOKEN)
    values = {
        "name": "measured",
        "bind": "127.0.0.1:0",
        "http": "127.0.0.1:0",
        "state_dir": str(folder / "state"),
        "key_file": str(folder / "cluster.key"),
        "http_command_token_file": str(token_file),
        "check_networks": ["127.0.0.1/32"],
        "disable_health": "all",
    }
    write_key(folder / "cluster.key", Key.generate())
    (folder / "agent.yaml").write_text(json.dumps(values))
    settings = load({}, {}, folder / "agent.yaml")[0]
    started: asyncio.Future[run.Program] = asyncio.Future()
    log = Log("text", "error", sys.stderr)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(run.run(settings, {}, log, ready=started.set_result))
        program = await started
        # The members share the agent's host, so it would ask itself for each one's history.
        with patch.object(PeerClient, "url_of", lambda *_: None):
            await measure(program, members, incidents, seconds)
        program.stop.set()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("case", choices=CASES)
    parser.add_argument("--scale", type=float, default=1.0, help="a factor for the case's size")
    parser.add_argument("--seconds", type=float, default=30.0, help="how long to measure")
    arguments = parser.parse_args()
    members, incidents = (round(count * arguments.scale) for count in CASES[arguments.case])
    with TemporaryDirectory() as folder, patch.object(run, "UdpTransport", PretendedNetwork):
        asyncio.run(main(Path(folder), members, incidents, arguments.seconds))
