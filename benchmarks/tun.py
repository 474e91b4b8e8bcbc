"""Creates TUN devices, with which a benchmark can delay packets on a kernel without netem."""

import fcntl
import os
import struct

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
