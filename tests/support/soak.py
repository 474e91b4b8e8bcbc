"""A soak test with fault injection: `python -m tests.support.soak --minutes 60`.

Thirty agents run on this machine with 20% packet loss. Processes are killed, paused and restarted,
the state disk fills up, and malformed datagrams arrive with and without the key. Each agent's
/healthz is compared with how its peers see it. The run fails if:

- an agent exits by itself, or stops answering requests,
- an agent reports itself healthy while most peers have not heard from it, or vice versa, or
- an agent that was never restarted uses over 5% more memory at the end than after five minutes.

Disagreement is measured in polls, and each poll waits for the answers of all running agents. A busy
machine therefore slows down the test along with the agents.

It uses its own network and mount namespaces, so it needs Linux with `unshare`, `ip` and `nft`, but
not root.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path
from random import Random
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

import psutil

from priomon_core.metrics import BUILT_IN
from priomon_core.state.identity import Address, Identity, origin_key
from priomon_core.state.messages import Ask, Call, Claim, Delta, Digest, State
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import Row, row_of
from priomon_core.wire import Codec
from priomon_node.network.keys import Key, Keyring, write_key
from priomon_node.network.seal import Seal
from tests.support.passwords import read_password

GOSSIP, HTTP = 7946, 7947
INSIDE = "SOAK_INSIDE"
POLL_INTERVAL_SECONDS = 1.0
# For how many polls an agent's own health may disagree with its peers' view of it. This allows for
# the maximum silence interval of the cpu metric, and for failure detection at 20% packet loss.
MAX_DISAGREEING_POLLS = 45
HTTP_TIMEOUT_SECONDS = 45.0  # a running agent that takes longer to answer counts as hung
JOIN_TIMEOUT_SECONDS = 300.0
WARM = 300.0  # seconds after which memory must not grow any more
WITNESSES = 5  # nodes that are asked what they see of the others
DISK = 256  # KiB for the state of half of the agents


@dataclass
class Agent:
    """One agent process. `started` is the monotonic time of its last start."""

    number: int
    process: subprocess.Popen[bytes]
    started: float
    paused: bool = False
    restarts: int = 0
    healthy: bool | None = None
    disagreeing_polls: int = 0
    memory: list[tuple[float, float]] = field(default_factory=list)

    @property
    def name(self) -> str:
        return f"n{self.number:02}"

    @property
    def host(self) -> str:
        return f"127.0.1.{self.number + 1}"


class Soak:
    """Runs the agents, injects faults, and collects violations in `faults`."""

    def __init__(self, agents: int, minutes: float, seed: int, folder: Path) -> None:
        self.seed = seed
        self.folder = folder
        self.seconds = 60 * minutes
        self.began = time.monotonic()
        self.faults: list[str] = []
        self.deeds: dict[str, int] = defaultdict(int)
        self.keys: dict[str, int] = {}  # of the agents' present generations
        self.key = folder / "cluster.key"
        write_key(self.key, Key.generate())
        self.disk = folder / "disk"
        self.disk.mkdir()
        subprocess.run(
            ["mount", "-t", "tmpfs", "-o", f"size={DISK}k", "none", self.disk], check=True
        )
        self.agents = [Agent(i, self._start(i), time.monotonic()) for i in range(agents)]

    def _start(self, number: int) -> subprocess.Popen[bytes]:
        state = (self.disk if number % 2 else self.folder) / f"state{number}"
        command = [
            sys.executable,
            "-m",
            "priomon_node",
            "run",
            "--disable-health=all",
            "--name",
            f"n{number:02}",
            "--key-file",
            str(self.key),
        ]
        command += [
            "--bind",
            f"127.0.1.{number + 1}:{GOSSIP}",
            "--http",
            f"127.0.1.{number + 1}:{HTTP}",
            "--state-dir",
            str(state),
        ]
        command += ["--seeds", f"127.0.1.1:{GOSSIP},127.0.1.2:{GOSSIP}"]
        with (self.folder / f"n{number:02}.log").open("ab") as log:
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def fault(self, what: str) -> None:
        """Record a violation."""
        self.faults.append(f"{time.monotonic() - self.began:.0f} s: {what}")
        print("FAULT", self.faults[-1], flush=True)

    async def run(self) -> None:
        """Wait until the cluster has formed, and then run for the configured duration."""
        async with asyncio.timeout(JOIN_TIMEOUT_SECONDS):
            while not await self._has_formed():
                await asyncio.sleep(POLL_INTERVAL_SECONDS)
        parts = (self._harm(), self._fill_disk(), self._attack(), self._judge(), self._report())
        tasks = [asyncio.create_task(part) for part in parts]
        done, _ = await asyncio.wait(
            tasks, timeout=self.seconds, return_when=asyncio.FIRST_EXCEPTION
        )
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for task in done:
            task.result()

    async def _has_formed(self) -> bool:
        views = await asyncio.gather(*(self._get(agent, "/v1/nodes") for agent in self.agents))
        return all(
            view and "nodes" in view and self._sees(view, agent.name)
            for view in views
            for agent in self.agents
        )

    def _make_random(self, purpose: str) -> Random:
        """Return a generator for one task, so that the faults do not depend on the tasks' speed."""
        return Random(f"{self.seed} {purpose}")

    # Fault injection

    async def _harm(self) -> None:
        """Kill, pause or restart an agent every few seconds.

        A third of the agents are never restarted, so that their memory growth can be measured.
        """
        random = self._make_random("harm")
        while True:
            await asyncio.sleep(random.uniform(2, 12))
            agent = random.choice([agent for agent in self.agents if not agent.paused])
            deed = random.choice(
                ["pause"] if agent.number % 3 == 0 else ["pause", "kill", "restart"]
            )
            self.deeds[deed] += 1
            if deed == "pause":
                asyncio.get_running_loop().create_task(
                    self._pause(agent, random.choice([1, 5, 20, 90]))
                )
            else:
                agent.paused = True  # nobody else touches it meanwhile
                number = signal.SIGKILL if deed == "kill" else signal.SIGTERM
                asyncio.get_running_loop().create_task(
                    self._restart(agent, number, random.choice([0, 3, 30]))
                )

    async def _pause(self, agent: Agent, seconds: float) -> None:
        agent.paused, agent.disagreeing_polls = True, 0
        agent.process.send_signal(signal.SIGSTOP)
        await asyncio.sleep(seconds)
        agent.process.send_signal(signal.SIGCONT)
        agent.paused, agent.disagreeing_polls = False, 0

    async def _restart(self, agent: Agent, number: signal.Signals, seconds: float) -> None:
        agent.process.send_signal(number)
        await asyncio.to_thread(agent.process.wait)
        await asyncio.sleep(seconds)
        agent.process, agent.started = self._start(agent.number), time.monotonic()
        agent.restarts += 1
        agent.memory.clear()
        agent.paused, agent.disagreeing_polls = False, 0

    async def _fill_disk(self) -> None:
        """Repeatedly fill and free the disk that holds the state of half of the agents."""
        blob, random = self.disk / "blob", self._make_random("disk")
        while True:
            await asyncio.sleep(random.uniform(20, 60))
            self.deeds["full disk"] += 1
            with suppress(OSError), blob.open("wb", buffering=0) as file:
                while file.write(bytes(4096)):
                    pass
            await asyncio.sleep(random.uniform(20, 60))
            blob.unlink()

    async def _attack(self) -> None:
        """Send malformed datagrams to the agents: 40 per second without the key, and 20 with it."""
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(
            asyncio.DatagramProtocol, local_addr=("127.0.2.1", 0)
        )
        insider = Seal(Keyring.load(self.key, {}) or Keyring(()), "priomon")
        stranger = Seal(Keyring((Key.generate(),)), "priomon")
        random = self._make_random("datagrams")
        for payload in self._hostile(random):
            await asyncio.sleep(0.05)
            target = (random.choice(self.agents).host, GOSSIP)
            sealed = insider.close(payload)
            cut = random.randrange(len(sealed))
            for datagram in (
                sealed,
                stranger.close(payload),
                sealed[:cut] + bytes([sealed[cut] ^ 1]) + sealed[cut + 1 :],
            ):
                transport.sendto(datagram, target)
                self.deeds["hostile datagram"] += 1

    def _hostile(self, random: Random) -> Iterator[bytes]:
        """Generate payloads that no honest agent sends, such as corrupted messages."""
        codec = Codec("priomon")
        while True:
            me, victim = random.getrandbits(32), self.keys.get(random.choice(self.agents).name, 0)
            ghost = Identity(
                f"ghost{random.getrandbits(40)}",
                5,
                Address(f"10.0.{random.randrange(256)}.1", GOSSIP),
            )
            replica = AgentReplica(ghost, BUILT_IN)
            replica.publish(((0, 1),), 0)
            deltas = [
                Delta(me, recipient, 0, 1, row_of([1]), Row(1), 1, 0, 0, 0)
                for recipient in (me, victim)
            ]
            introduction, to_victim = [codec.encode(delta, replica, 0) for delta in deltas]
            address = b"\4" + IPv4Address(ghost.address.host).packed
            yield introduction
            yield to_victim.replace(address, b"\0\1\0", 1)
            yield codec.encode(
                Call(me, Ask.ACK, claims=(Claim(ghost.key, State.SUSPECT, 0, me),)), replica, 0
            )
            yield codec.encode(Call(me, Ask.PING), replica, 0)
            yield codec.encode(
                Digest(me, 0, 1, row_of([random.randrange(1, 1 << 31)]), None, 0, True), replica, 0
            )
            changed = bytearray(introduction)
            changed[random.randrange(3, len(changed))] = random.randrange(256)
            yield bytes(changed)
            yield random.randbytes(random.randrange(1200))

    # Checks

    async def _judge(self) -> None:
        """Compare each agent's own health with its peers' view of it, about once a second."""
        random = self._make_random("witnesses")
        while True:
            await asyncio.sleep(POLL_INTERVAL_SECONDS)
            for agent in self.agents:
                if not agent.paused and agent.process.poll() is not None:
                    self.fault(
                        f"{agent.name} ended by itself with code {agent.process.returncode}; "
                        "see its log"
                    )
                    agent.process, agent.started = self._start(agent.number), time.monotonic()
            awake = [agent for agent in self.agents if not agent.paused]
            answers = await asyncio.gather(*(self._get(agent, "/healthz") for agent in self.agents))
            witnesses = random.sample(awake, min(WITNESSES, len(awake)))
            views = [
                view
                for view in await asyncio.gather(*(self._get(w, "/v1/nodes") for w in witnesses))
                if view and "nodes" in view
            ]
            self.keys |= {
                node["name"]: origin_key(node["name"], node["generation"])
                for view in views
                for node in view["nodes"]
            }
            for agent, answer in zip(self.agents, answers, strict=True):
                agent.healthy = bool(answer and answer.get("healthy"))
                self._compare(agent, views)

    def _compare(self, agent: Agent, views: list[dict[str, Any]]) -> None:
        """Record a violation if an agent and its peers disagree for longer than detection takes."""
        seen = [self._sees(view, agent.name) for view in views]
        agrees = not seen or agent.healthy == (2 * sum(seen) > len(seen))
        agent.disagreeing_polls = 0 if agrees else agent.disagreeing_polls + 1
        if agent.disagreeing_polls > MAX_DISAGREEING_POLLS:
            own = "healthy" if agent.healthy else "not healthy"
            self.fault(
                f"{agent.name} is {own} by its own account, and {sum(seen)} of {len(seen)} others "
                "see it alive"
            )
            agent.disagreeing_polls = 0

    @staticmethod
    def _sees(view: dict[str, Any], name: str) -> bool:
        return any(
            node["name"] == name and node["state"] in ("alive", "suspect") for node in view["nodes"]
        )

    async def _get(self, agent: Agent, path: str) -> dict[str, Any] | None:
        """Return an agent's answer, or None if the agent is paused, not listening, or hung."""
        if agent.paused:
            return None
        request = asyncio.create_task(self._request(agent.host, path))
        deadline = time.monotonic() + HTTP_TIMEOUT_SECONDS
        while not request.done() and not agent.paused:
            if time.monotonic() > deadline:
                self.fault(f"{agent.name} did not answer {path} in {HTTP_TIMEOUT_SECONDS:g} s")
                break
            await asyncio.wait([request], timeout=POLL_INTERVAL_SECONDS)
        return None if request.cancel() else request.result()

    async def _request(self, host: str, path: str) -> dict[str, Any] | None:
        with suppress(OSError, ValueError):
            reader, writer = await asyncio.open_connection(host, HTTP)
            with closing(writer):
                head = f"GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n"
                head += f"Authorization: Bearer {read_password(self.key)}\r\n\r\n"
                writer.write(head.encode())
                found = json.loads((await reader.read()).partition(b"\r\n\r\n")[2])
                return found if isinstance(found, dict) else None
        return None

    async def _report(self) -> None:
        """Print one line per minute, and record memory usage."""
        while True:
            await asyncio.sleep(min(60, max(5, self.seconds / 10)))
            now = time.monotonic()
            for agent in self.agents:
                with suppress(psutil.Error):
                    agent.memory.append((now - agent.started, self._resident(agent)))
            deeds = ", ".join(f"{count} x {deed}" for deed, count in sorted(self.deeds.items()))
            healthy = sum(bool(agent.healthy) for agent in self.agents)
            resident = median(agent.memory[-1][1] for agent in self.agents if agent.memory)
            print(
                (
                    f"{(now - self.began) / 60:5.1f} min: {healthy} healthy, "
                    f"{resident:.1f} MiB each; {deeds}"
                ),
                flush=True,
            )

    @staticmethod
    def _resident(agent: Agent) -> float:
        return psutil.Process(agent.process.pid).memory_full_info().uss / 2**20

    def growth(self) -> list[tuple[str, float, float]]:
        """Return the memory (MiB) after five minutes and at the end, for agents never restarted."""
        found = []
        for agent in self.agents:
            warm = [memory for age, memory in agent.memory if age >= WARM]
            if not agent.restarts and len(warm) > 1:
                found.append((agent.name, warm[0], warm[-1]))
        return found

    def close(self) -> None:
        """Stop all agents."""
        for agent in self.agents:
            agent.process.kill()
        for agent in self.agents:
            agent.process.wait()
        subprocess.run(["umount", self.disk], check=False)


def main() -> None:
    """Run in new namespaces, and exit with 1 on any violation."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n\n")[0])
    parser.add_argument("--minutes", type=float, default=60.0)
    parser.add_argument("--agents", type=int, default=30)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--loss", type=int, default=20, help="datagrams lost, in %%")
    parser.add_argument("--logs", type=Path, help="keep the agents' logs in this folder")
    options = parser.parse_args()
    if INSIDE not in os.environ:
        rootless = ["--user", "--map-root-user"] if os.geteuid() else []
        command = [
            "unshare",
            "--net",
            "--mount",
            "--pid",
            "--fork",
            "--mount-proc",
            *rootless,
            sys.executable,
            *sys.orig_argv[1:],
        ]
        os.execvpe("unshare", command, {**os.environ, INSIDE: "1"})
    lossy = f"add rule ip soak in udp dport {GOSSIP} numgen random mod 100 < {options.loss} drop"
    rules = [
        "add table ip soak",
        "add chain ip soak in { type filter hook input priority 0; }",
        lossy,
    ]
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["nft", "; ".join(rules)], check=True)
    with TemporaryDirectory() as folder:
        soak = Soak(options.agents, options.minutes, options.seed, Path(folder))
        try:
            asyncio.run(soak.run())
        finally:
            soak.close()
            if options.logs:
                shutil.copytree(
                    folder,
                    options.logs,
                    dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns("disk", "*.key"),
                )
    for name, warm, last in soak.growth():
        print(
            f"{name}: {warm:.1f} MiB after {WARM / 60:.0f} minutes, "
            f"{last:.1f} MiB at the end ({last / warm - 1:+.1%})"
        )
        if last > 1.05 * warm:
            soak.fault(f"{name} grew from {warm:.1f} to {last:.1f} MiB")
    print("no fault" if not soak.faults else f"{len(soak.faults)} faults")
    sys.exit(bool(soak.faults))


if __name__ == "__main__":
    main()
