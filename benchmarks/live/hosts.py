"""Builds a testbed from network namespaces, whose agents have their own clocks. Needs root."""

from __future__ import annotations

import os
import secrets
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path

from benchmarks.live.tun import address_of, carry_packets
from priomon_lab.kernel.namespaces import Namespace
from priomon_node.network.keys import Key, write_key

LAB = (sys.executable, "-m", "priomon_lab")
FAKETIME = "*/faketime/libfaketime.so.1"  # below /usr/lib, from Debian's package libfaketime


class Hosts(ExitStack):
    """`count` hosts and, after them, one for the orchestrator. All work in `folder`.

    `draw_delay` decides the fate of every IP packet between them; see `carry_packets`.
    """

    def __init__(
        self, folder: Path, count: int, draw_delay: Callable[[int, int], float | None]
    ) -> None:
        super().__init__()
        self._folder = folder
        self.namespaces = [Namespace() for _ in range(count + 1)]
        for namespace in self.namespaces:
            self.callback(namespace.close)
            namespace.run("ip link set lo up")
        self.enter_context(carry_packets(self.namespaces, draw_delay))
        (folder / "http.token").touch(0o600)
        (folder / "http.token").write_text(secrets.token_hex(32))
        write_key(folder / "cluster.key", Key.generate())
        self.options = ["--token-file=http.token"]
        """The options that select all agents that were started."""

    def start_agent(self, host: int, offset: float = 0, ppm: float = 0) -> None:
        """Start an agent whose clock is `offset` seconds ahead, and too fast by `ppm`."""
        clock = {}
        if offset or ppm:
            [library] = Path("/usr/lib").glob(FAKETIME)
            clock = {"LD_PRELOAD": str(library), "FAKETIME": f"{offset:+f} x{1 + ppm / 1e6:f}"}
        options = [f"--name=host{host}", "--http=0.0.0.0:7947", "--bind=0.0.0.0:7946"]
        options += ["--http-command-token-file=http.token", "--key-file=cluster.key"]
        self._start(host, ["agent", *options, "--log-level=warning"], clock)
        self.options.append(f"--agents={address_of(host)}")

    def start_cluster(self, *arguments: str) -> subprocess.Popen[str]:
        """Start `cluster` with all agents. Its output and errors go to one pipe."""
        return self._start(-1, ["cluster", *arguments, *self.options], {}, subprocess.PIPE)

    def _start(
        self, host: int, arguments: list[str], variables: Mapping[str, str], output: int = 2
    ) -> subprocess.Popen[str]:
        with self.namespaces[host].entered():
            process = subprocess.Popen(
                [*LAB, *arguments],
                cwd=self._folder,
                env={**os.environ, **variables},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                text=True,
            )
        self.callback(_end, process)
        return process


def _end(process: subprocess.Popen[str]) -> None:
    with process:
        process.kill()
    for name in ("faketime_shm", "sem.faketime_sem"):  # left behind by a killed process
        with suppress(FileNotFoundError):
            Path(f"/dev/shm/{name}_{process.pid}").unlink()
