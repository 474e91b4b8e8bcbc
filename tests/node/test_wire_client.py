"""Queries a node with a client that is written from docs/reference/wire.md alone."""

from __future__ import annotations

from hashlib import blake2b
from types import SimpleNamespace
from typing import Any

from priomon_core.state.identity import Address
from tests.support.virtual_cluster import VirtualCluster
from tests.support.wire_layout import PAGE, Fields, Layout

OUTSIDER = Address("10.9.9.9", 9999)
TAG = blake2b(b"test", digest_size=2).digest()
KEY = blake2b(b"1:outsider", digest_size=4).digest()
PROBE = 4
BOUNDS = (5, 2, 2, 1)  # of cpu, memory, network and storage


def test_empty_digest_is_answered_with_the_full_state(virtual_loop: Any) -> None:
    cluster = VirtualCluster(virtual_loop)
    cluster.start("n0", "n1", "n2")
    cluster.until(cluster.all_alive, 10)
    answers: list[Fields] = []
    layout = Layout(PAGE.read_text("utf-8"))
    there: Any = SimpleNamespace(
        datagram_received=lambda data, source: answers.append(layout.read(data))
    )
    cluster.endpoints[OUTSIDER] = there
    no_versions = b"\0"
    cluster.deliver(
        b"\x41" + TAG + KEY + bytes([PROBE]) + no_versions, OUTSIDER, cluster.address_of("n1")
    )
    cluster.wait(0.1)
    (delta,) = [answer for answer in answers if answer["message"] == "delta"]
    assert delta["recipient"] == int.from_bytes(KEY)
    introduced = {each["name"]: each for each in delta["introduction"]}
    assert sorted(introduced) == ["n0", "n1", "n2"]
    for each in introduced.values():
        assert each["changed"] == 0b1111 and each["description"].startswith("v\t")
        levels = [level["level"] for level in each["varint level"]]
        cpu, memory, _, storage = (
            level / 10 * bound for level, bound in zip(levels, BOUNDS, strict=True)
        )
        assert (cpu, memory, storage) == (12.0, 40.0, 70.0)
