"""Creates TUN devices, with which a benchmark can delay packets on a kernel without netem."""

import asyncio
import fcntl
import os
import socket
import struct
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from priomon_lab.kernel.namespaces import Namespace

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


def open_tun(namespace: Namespace, address: str) -> int:
    """Give a namespace an interface in a /24 network. Return the descriptor for its IP packets."""
    with namespace.entered():
        device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"path", IFF_TUN | IFF_NO_PI))
    namespace.run(f"ip address add {address}/24 dev path")
    namespace.run("ip link set path up txqueuelen 10000")
    return device


def address_of(index: int) -> str:
    """Return the address that `carry_packets` gives a namespace."""
    return f"10.0.1.{index + 1}"


@contextmanager
def carry_packets(
    namespaces: Sequence[Namespace], draw_delay: Callable[[int, int], float | None]
) -> Iterator[None]:
    """Connect namespaces through a thread that delays and drops their IP packets.

    `draw_delay` takes the indexes of a source and a target, and returns seconds, or None to drop.
    """
    devices = [open_tun(each, address_of(index)) for index, each in enumerate(namespaces)]
    indexes = {socket.inet_aton(address_of(index)): index for index in range(len(namespaces))}
    loop = asyncio.new_event_loop()

    def carry(source: int) -> None:
        packet = os.read(devices[source], 2048)
        target = indexes.get(packet[16:20])
        if target is not None and (delay := draw_delay(source, target)) is not None:
            loop.call_later(delay, os.write, devices[target], packet)

    for index, device in enumerate(devices):
        loop.add_reader(device, carry, index)
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        yield
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
        for device in devices:
            os.close(device)
