"""Tells a machine's own network cards and disks by their names, for agents and for recordings."""

from __future__ import annotations

import re
from collections.abc import Iterable, Set

# Interfaces whose traffic is local, or also passes through a physical network adapter.
VIRTUAL_INTERFACES = re.compile(
    r"(lo|utun|tun|tap|wg|ipsec|gif|stf|bridge|bond|lagg|vlan|vmenet|vmnet|vboxnet|feth|epair"
    r"|pflog|pfsync|enc|anpi|docker|virbr|br|tailscale|team|vnet|vmbr|cni|podman|tunl|dummy|ifb)\d*$"
    r"|veth|br-|.*\.\d+$|cali|cilium|lxc|lxdbr|vxlan|docker_|kube-|ovs-|fw(br|ln|pr)|tap\d|wg-|zt"
    r"|Loopback|vEthernet|VMware|VirtualBox|Tailscale|WireGuard|OpenVPN|Teredo|isatap"
)
# The devices and mount points of images, which are read-only and always full.
IMAGES = re.compile(r"/dev/(loop|sr)\d|(/var/lib/snapd)?/snap/")


def select_cards(interfaces: Iterable[str]) -> Set[str]:
    """Return the interfaces that are physical network adapters.

    If there are none, as in a FreeBSD jail, return all interfaces except loopback.
    """
    names = set(interfaces)
    cards = {name for name in names if not VIRTUAL_INTERFACES.match(name)}
    return cards or {name for name in names if not re.match(r"lo\d*$|Loopback", name)}


def select_disks(filesystems: Iterable[str]) -> Set[str]:
    """Return the file systems that are no images, or all if there are no others."""
    names = set(filesystems)
    return {name for name in names if not IMAGES.match(name)} or names
