"""`network.tcp` against calculated times. benchmarks/live/kernel_tcp.py compares it with Linux."""

import math

import pytest

from priomon_core.config import SECOND
from priomon_sim.engine.connections.tcp import CongestionWindow
from priomon_sim.protocols import Flood
from tests.support import bare
from tests.support.probing import Probe, ReplicaProbe, Send, measure_delays, time_messages_in_turn

PATH = {"latency": "50 ms", "tcp": True}


@pytest.mark.parametrize("protocol", [Probe, ReplicaProbe])
@pytest.mark.parametrize(("packets", "round_trips"), [(10, 0), (11, 1), (70, 2), (71, 3)])
def test_slow_start_doubles_a_window_of_ten_packets(protocol, packets, round_trips):
    sends = [Send(1, 0, 1, 1500 * packets - 28, True)]
    delays = measure_delays(sends, protocol, duration=2, network=PATH)
    assert delays == [pytest.approx(0.05 + 0.1 * round_trips)]


def test_busy_connection_keeps_its_window_and_an_idle_one_starts_again():
    network = PATH | {"bandwidth": "50 Mbit/s"}
    (delays,) = time_messages_in_turn(128_000, [0, 0.06, 3], 1, network)
    assert delays == pytest.approx([0.355, 0.071, 0.355], abs=0.003)


def test_small_messages_do_not_open_the_window():
    sends = [Send(n / 10, 0, 1, 100_000 if n == 99 else 1000, True) for n in range(100)]
    assert measure_delays(sends, network=PATH)[-1] == pytest.approx(0.25)


@pytest.mark.parametrize("loss", [0.01, 0.03])
def test_throughput_under_loss_follows_the_square_root_law(loss):
    (delay,) = measure_delays([Send(0, 0, 1, 4_000_000, True)], network=PATH | {"loss": loss})
    assert 4_000_000 / delay == pytest.approx(1500 / 0.1 * math.sqrt(1.5 / loss), rel=0.3)


def test_window_stays_between_two_packets_and_the_send_buffer():
    window = CongestionWindow()
    for now in range(20):
        window.note_sent(window.packets, now)
        window.grow(window.packets, now, now)
    assert window.packets * 1500 == pytest.approx(4 * 2**20, abs=1500)
    for now in range(20, 60):
        window.reduce(now, now)
    assert window.packets == 2


def test_large_window_returns_to_its_size_along_the_cubic_curve():
    window = CongestionWindow(packets=1000)
    for _ in range(2):
        window.reduce(sent_at=-1, now=0)
    assert window.packets == 700
    for now in range(0, 9 * SECOND, SECOND // 10):  # the cube root of 300 / 0.4 is 9.1
        window.note_sent(window.packets, now)
        window.grow(window.packets, now, now + SECOND // 10)
    assert window.packets == pytest.approx(1000, abs=10)


@pytest.mark.parametrize(
    ("gossip", "is_noted"),
    [
        ({}, True),
        ({"strategy": Flood}, True),
        ({"strategy": Flood, "parameters": {"reliable": True}}, False),
    ],
)
def test_summary_notes_that_the_setting_needs_reliable_messages(gossip, is_noted):
    run = bare.run(nodes=2, duration=1, gossip=gossip, network=PATH, quiet=True)
    assert ("network.tcp has no effect" in str(run)) == is_noted
