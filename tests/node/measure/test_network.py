"""Tests that network throughput counts each byte once."""

import math
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import SECOND
from priomon_node.measure import RateCounter
from priomon_node.measure.network import MAX_BYTES_PER_SECOND, Network, select_interfaces
from tests.support.fake_sysfs import WriteFiles

HEADER = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n"


class Interfaces:
    """Fake sysfs and procfs entries for network interfaces, their devices and their masters."""

    def __init__(self, folder: Path, **interfaces: tuple[bool, str]) -> None:
        self.sys, self.proc = folder / "sys", folder / "proc"
        self.proc.mkdir()
        self.names = ["lo", *interfaces]
        for name, (card, _) in interfaces.items():
            (self.sys / name).mkdir(parents=True)
            if card:
                (self.sys / name / "device").mkdir()
        for name, (_, master) in interfaces.items():
            if master:
                (self.sys / name / "master").symlink_to(self.sys / master)

    def counted(self) -> set[str]:
        return set(select_interfaces(self.names, self.sys, self.proc))


def test_physical_adapters_are_counted_but_virtual_interfaces_on_them_are_not(
    tmp_path: Path,
) -> None:
    network = Interfaces(
        tmp_path,
        eth0=(True, "bond0"),
        eth1=(True, "bond0"),
        bond0=(False, "br0"),
        br0=(False, ""),
        vlan7=(False, ""),
        veth1=(False, "br0"),
    )
    assert network.counted() == {"eth0", "eth1"}


def test_adapter_enslaved_to_another_adapter_is_not_counted(tmp_path: Path) -> None:
    network = Interfaces(tmp_path, eth0=(True, ""), vf0=(True, "eth0"))
    assert network.counted() == {"eth0"}


def test_default_route_interfaces_are_counted_if_there_is_no_physical_adapter(
    tmp_path: Path,
) -> None:
    network = Interfaces(tmp_path, eth0=(False, ""), eth1=(False, ""), eth2=(False, ""))
    routes = [
        "eth0 000011AC 00000000 0001 0 0 0 0000FFFF 0 0 0",
        "a line that makes no sense",
        "eth1 00000000 010011AC 0003 0 0 0 00000000 0 0 0",
        # The kernel lists the default route first.
        "eth1 000012AC 00000000 0001 0 0 0 0000FFFF 0 0 0",
    ]
    (network.proc / "route").write_text(HEADER + "\n".join(routes))
    nowhere = "0" * 32
    sixth = [
        f"{nowhere} 00 {nowhere} 00 {nowhere} 00000400 1 0 00000003 eth2",
        f"fe80{nowhere[4:]} 40 {nowhere} 00 {nowhere} 00000100 1 0 00000001 eth0",
        f"{nowhere} 00 {nowhere} 00 {nowhere} ffffffff 1 0 00200200 lo",
    ]
    (network.proc / "ipv6_route").write_text("\n".join(sixth))
    assert network.counted() == {"eth1", "eth2"}


def test_interfaces_with_routes_are_counted_if_there_is_no_default_route(tmp_path: Path) -> None:
    network = Interfaces(tmp_path, br0=(False, ""), veth1=(False, "br0"))
    (network.proc / "route").write_text(HEADER + "br0 0000050A 00000000 0001 0 0 0 00FFFFFF 0 0 0")
    assert network.counted() == {"br0"}


def test_all_interfaces_except_loopback_are_counted_if_there_are_no_routes(tmp_path: Path) -> None:
    assert Interfaces(tmp_path, loud0=(False, "")).counted() == {"loud0"}


def dev(**totals: int) -> dict[str, object]:
    return {
        "proc/self/net/dev": "\n\n"
        + "\n".join(f"{name}:{count} 1 0 0 0 0 0 0 {count} 1" for name, count in totals.items())
    }


def test_configured_interfaces_are_used_and_reported_when_missing(machine: WriteFiles) -> None:
    root = machine(dev(eth0=10, wg7=20) | {"sys/class/net/eth0/device/x": ""})
    chosen = Network(root, interfaces=["wg7", "wg8"])
    assert math.isnan(chosen.read(SECOND)["network"])  # type: ignore[arg-type]
    machine(dev(eth0=1000, wg7=30))
    assert chosen.read(2 * SECOND) == {"network": 20}
    machine(dev(eth0=2000))
    assert chosen.read(3 * SECOND) == {"network": "there is no interface wg7 or wg8"}


@pytest.mark.parametrize(
    ("before", "after", "moved"),
    [
        ({"eth0": 100, "eth1": 5}, {"eth0": 160, "eth1": 6}, 61),
        ({"eth0": 100}, {"eth0": 30}, 30),  # reset, then 30 bytes
        ({"eth0": 100}, {"eth0": 110, "tun0": 9_000_000}, 10),  # a new interface
        ({"eth0": 100, "tun0": 50}, {"eth0": 110}, 10),  # gone
        ({"wan": 3_717_616_438}, {"wan": 3_717_611_343}, 0),  # it stepped back a little
        ({"wan": 10**18, "lan": 5}, {"wan": 2 * 10**18, "lan": 7}, 2),  # no card is that fast
        ({}, {}, 0),
    ],
)
def test_rate_is_the_increase_since_the_last_reading(
    before: dict[str, int], after: dict[str, int], moved: int
) -> None:
    counters = RateCounter(MAX_BYTES_PER_SECOND)
    assert math.isnan(counters.rate(before, SECOND))
    assert counters.rate(after, 2 * SECOND) == moved
    assert math.isnan(counters.rate(after, 2 * SECOND))  # no time has passed


@given(
    st.lists(st.dictionaries(st.sampled_from(["a", "b", "c"]), st.integers(0, 2**64)), min_size=2)
)
def test_rate_is_never_negative_or_impossibly_high(readings: list[dict[str, int]]) -> None:
    counters = RateCounter(MAX_BYTES_PER_SECOND)
    rates = [counters.rate(row, k * SECOND) for k, row in enumerate(readings, start=1)]
    assert all(math.isnan(rate) or 0 <= rate <= 3 * MAX_BYTES_PER_SECOND for rate in rates[1:])


def test_rate_is_unknown_when_all_interfaces_are_new() -> None:
    counters = RateCounter(MAX_BYTES_PER_SECOND)
    counters.rate({"eth0": 100}, SECOND)
    assert math.isnan(counters.rate({"wlan0": 900}, 2 * SECOND))


def test_32_bit_counter_loses_nothing_when_it_wraps() -> None:
    counters = RateCounter(MAX_BYTES_PER_SECOND)
    counters.rate({"eth0": 2**32 - 700}, SECOND)
    assert counters.rate({"eth0": 300}, 2 * SECOND) == 1000


@pytest.mark.parametrize("sent", [10**9, 2**32 - 1000])
def test_received_bytes_wrap_independently_of_sent_bytes(machine: WriteFiles, sent: int) -> None:
    def write(received: int, sent: int) -> Path:
        return machine({"proc/self/net/dev": f"\n\neth0:{received} 1 0 0 0 0 0 0 {sent} 1"})

    network = Network(write(2**32 - 700, sent), interfaces=["eth0"])
    network.read(SECOND)
    write(300, sent + 50)
    assert network.read(2 * SECOND) == {"network": 1050}


def test_empty_list_of_interfaces_is_not_reported_as_zero_traffic(machine: WriteFiles) -> None:
    assert Network(machine(dev())).read(0) == {"network": "the kernel lists no network interfaces"}
