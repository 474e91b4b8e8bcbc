"""Compare transfers under `network.tcp` with Linux's TCP (CUBIC) on the same path.

    python -m benchmarks.live.kernel_tcp [ONE_WAY_MS [MEGABITS]]

This needs root and /dev/net/tun, and takes a few minutes. It runs in a network namespace of its
own, where a TUN device plays the path. Each connection carries four messages: the third finds it
busy, and the fourth idle.
"""

import asyncio
import os
import socket
import sys
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from statistics import fmean

from benchmarks.live.tun import open_tun
from benchmarks.tables import format_table
from priomon_lab.kernel.namespaces import Namespace
from priomon_results.stats.quantiles import median
from tests.support.probing import time_messages_in_turn

SIZES = (10_000, 30_000, 128_000, 300_000, 1_000_000)
PAUSE_SECONDS = (0, 0.06, 0.06, 5)  # before each message, from the arrival of the previous one
STATES = {"busy": 2, "idle": 3}  # indexes of messages
CONNECTIONS = {0.0: 9, 0.01: 80}  # by loss
STAGGER_SECONDS_PER_BYTE = 1e-6  # between connections, so that the emulated path keeps up

NEAR, FAR = "192.0.2.1", "192.0.2.2"
MAX_CONTROL_BYTES = 80  # a packet without data


class EmulatedPath:
    """Reflects packets for `FAR` back to `NEAR`. Each connection has a line of its own."""

    def __init__(self, device: int, latency: float, bandwidth: float, loss: float) -> None:
        self._device = device
        self._latency, self._bandwidth, self._loss = latency, bandwidth, loss
        self._free_at: dict[bytes, float] = defaultdict(float)  # by pair of ports
        self._random = Random(1)

    def carry_packet(self) -> None:
        """Read one packet, and schedule its arrival unless it is lost."""
        loop = asyncio.get_running_loop()
        packet = bytearray(os.read(self._device, 2048))
        source, target, ports = packet[12:16], packet[16:20], bytes(packet[20:24])
        if target != socket.inet_aton(FAR):
            return
        packet[12:20] = target + source  # the checksums stay valid
        departure = max(self._free_at[ports], loop.time()) + 8 * len(packet) / self._bandwidth
        self._free_at[ports] = departure
        if len(packet) <= MAX_CONTROL_BYTES or self._random.random() >= self._loss:
            loop.call_at(departure + self._latency, os.write, self._device, packet)


@contextmanager
def punctual_timers() -> Iterator[None]:
    """Run at real-time priority. TCP would take a late packet for a queue, and end slow start."""
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    try:
        yield
    finally:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))


async def time_connection(size: int, delay: float) -> list[float]:
    """Open a connection after `delay` seconds, and return the seconds that each message takes."""
    loop = asyncio.get_running_loop()
    await asyncio.sleep(delay)
    with socket.create_server((NEAR, 0)) as listener, socket.socket() as sender:
        sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")
        sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
        sender.setblocking(False)
        listener.setblocking(False)
        await loop.sock_connect(sender, (FAR, listener.getsockname()[1]))
        receiver, _ = await loop.sock_accept(listener)
        reader, writer = await asyncio.open_connection(sock=receiver, limit=size)
        seconds = []
        for pause in PAUSE_SECONDS:
            await asyncio.sleep(pause)
            start = loop.time()
            await asyncio.gather(loop.sock_sendall(sender, bytes(size)), reader.readexactly(size))
            seconds.append(loop.time() - start)
        writer.close()
        return seconds


async def time_linux(size: int, latency: float, bandwidth: float, loss: float) -> list[list[float]]:
    """Return the seconds of each message, by connection."""
    namespace, loop = Namespace(), asyncio.get_running_loop()
    with namespace.entered(), punctual_timers():
        device = open_tun(namespace, NEAR)
        Path("/proc/sys/net/ipv4/tcp_no_metrics_save").write_text("1")
        loop.add_reader(device, EmulatedPath(device, latency, bandwidth, loss).carry_packet)
        delays = [turn * size * STAGGER_SECONDS_PER_BYTE for turn in range(CONNECTIONS[loss])]
        return await asyncio.gather(*(time_connection(size, delay) for delay in delays))


def time_model(size: int, latency: float, bandwidth: float, loss: float) -> list[list[float]]:
    """Return the simulated seconds of each message, by connection."""
    network = {"latency": latency, "bandwidth": f"{bandwidth:.0f} bit/s", "loss": loss, "tcp": True}
    return time_messages_in_turn(size, PAUSE_SECONDS, CONNECTIONS[loss], network)


def main(milliseconds: float = 50, megabits: float = 50) -> None:
    """Print Linux's times, and the model's in relation to them."""
    rows = []
    for loss in CONNECTIONS:
        # Without loss, only the host's delays vary. With loss, a median jumps by whole round trips.
        average = fmean if loss else median
        for size in SIZES:
            case = size, milliseconds / 1e3, megabits * 1e6, loss
            sides = asyncio.run(time_linux(*case)), time_model(*case)
            row = [f"{size // 1000:,} kB", f"{loss:.0%}"]
            for index in STATES.values():
                linux, model = (average([each[index] for each in side]) for side in sides)
                row += [f"{linux:.3f} s", f"{model / linux:.2f}"]
            rows.append(row)
    headings = [text for state in STATES for text in (f"Linux, {state}", "Simulated / Linux")]
    print(format_table(["Message", "Loss", *headings], rows))


if __name__ == "__main__":
    main(*map(float, sys.argv[1:]))
