"""The link model: loss, bursts, latency, bandwidth, duplication, reordering and TCP."""

import math
from collections.abc import Callable, Iterable
from dataclasses import replace
from heapq import heapify, heappop, heappush
from itertools import pairwise
from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_sim.network.latency import Distribution
from priomon_sim.network.links import UNREACHABLE, BurstSchedule, LinkModel, Links, Loss
from priomon_sim.network.route_table import RouteTable
from priomon_sim.network.topology import Graph
from priomon_sim.scenario.network import GilbertElliott
from tests.support.delays import constant, empirical, lognormal, normal, uniform

InPlainPython = Callable[..., Any]
MILLISECOND = 1_000_000
SECOND = 1_000 * MILLISECOND
SHARE = st.floats(0, 1)
LATENCIES: list[Distribution] = [
    constant(7),
    uniform(10, 90),
    normal(10**6, 10**5, 10),
    lognormal(10**7, 0.5),
    empirical((5, 9, 40)),
]
MODELS = st.builds(
    LinkModel,
    st.sampled_from(LATENCIES),
    st.builds(
        Loss,
        SHARE,
        SHARE,
        st.integers(1, SECOND),
        st.integers(0, SECOND),
        st.sampled_from(["node", "link"]),
        together=st.booleans(),
    ),
    bandwidth=st.none() | st.integers(10**6, 10**9),
    queue=st.integers(0, 4000),
    duplicate=SHARE,
    reorder=SHARE,
    reorder_delay=st.integers(1, MILLISECOND),
)


def send_many(
    links: Links, datagrams: int, size: int = 100, step: int = MILLISECOND
) -> list[tuple[int, ...]]:
    """Send datagrams `step` ns apart on one link, and return the delays of each one's copies."""
    return [
        tuple(at - n * step for at in links.arrivals(0, 1, size, n * step))
        for n in range(datagrams)
    ]


def test_uniform_latency_passes_a_chi_square_test() -> None:
    drawn = [
        delay
        for (delay,) in send_many(Links(2, 1, LinkModel(uniform(0, 1000 * MILLISECOND))), 10_000)
    ]
    counts = np.histogram(drawn, bins=20, range=(0, 1000 * MILLISECOND))[0]
    assert ((counts - 500) ** 2 / 500).sum() < 43.8  # chi-square, 19 degrees of freedom, 0.1%


@pytest.mark.parametrize("share", [0.0, 0.01, 0.2, 1.0])
def test_independent_loss_has_the_configured_rate(share: float) -> None:
    links = Links(2, 1, LinkModel(constant(5), Loss(share)))
    got = send_many(links, 20_000)
    assert abs(got.count(()) / 20_000 - share) <= 4 * math.sqrt(share * (1 - share) / 20_000)
    assert links.lost == {"loss": got.count(()), "queue": 0, "unreachable": 0}
    assert links.sent == 20_000


def test_outcomes_do_not_depend_on_the_order_in_which_links_are_used() -> None:
    model = LinkModel(
        lognormal(MILLISECOND, 1.0),
        Loss(0.1, 0.6, SECOND, SECOND),
        duplicate=0.1,
        reorder=0.1,
        reorder_delay=9,
    )
    for chosen in (model, LinkModel(uniform(1, 10**9), Loss(0.3))):
        calls = [
            (source, target) for source in range(4) for target in range(4) if source != target
        ] * 20
        forward, backward = Links(4, 9, chosen), Links(4, 9, chosen)
        there: dict[tuple[int, int], list[tuple[int, ...]]] = {pair: [] for pair in calls}
        back: dict[tuple[int, int], list[tuple[int, ...]]] = {pair: [] for pair in calls}
        for pair in calls:
            there[pair].append(forward.arrivals(*pair, 100, 0))
        for pair in sorted(calls, reverse=True):
            back[pair].append(backward.arrivals(*pair, 100, 0))
        assert there == back
        assert len({tuple(delays) for delays in there.values()}) == 12  # links are independent


def test_delays_are_deterministic_for_a_seed() -> None:
    model = LinkModel(uniform(0, 10**9))
    assert (
        send_many(Links(2, 1, model), 20)
        == send_many(Links(2, 1, model), 20)
        != send_many(Links(2, 2, model), 20)
    )


def test_loss_bursts_do_not_depend_on_the_sending_rate() -> None:
    model = Loss(heavy=1.0, lasts=SECOND, apart=4 * SECOND)
    assert model.mean_loss(0, 1) == pytest.approx(1 - 0.8**2)
    seen = {}
    for step in (SECOND // 100, SECOND // 20):
        count = 100_000 * SECOND // 100 // step
        lost = [
            not delays
            for delays in send_many(Links(2, 3, LinkModel(constant(1), model)), count, step=step)
        ]
        assert sum(lost) / count == pytest.approx(model.mean_loss(0, 1), abs=0.04)
        seen[step] = lost
    every_fifth = seen[SECOND // 100][::5]
    assert every_fifth == seen[SECOND // 20]  # a slower sender sees the same bursts
    starting_in_burst = sum(BurstSchedule(seed, model).in_burst(0) for seed in range(1_000))
    assert starting_in_burst == pytest.approx(200, abs=4 * math.sqrt(160))


def test_burst_schedule_can_be_queried_in_any_order() -> None:
    model, times = Loss(lasts=SECOND, apart=SECOND), range(0, 60 * SECOND, SECOND // 7)
    forward, backward = BurstSchedule(5, model), BurstSchedule(5, model)
    assert [forward.in_burst(now) for now in times] == [
        backward.in_burst(now) for now in reversed(times)
    ][::-1]


@pytest.mark.parametrize(("to_bad", "to_good"), [(0.05, 0.2), (0.5, 0.5), (0.0, 1.0)])
def test_gilbert_elliott_state_changes_per_datagram_and_not_with_time(
    to_bad: float, to_good: float
) -> None:
    model = GilbertElliott(kind="gilbert-elliott", to_bad=to_bad, to_good=to_good).model([])
    lost = [
        not delays
        for delays in send_many(Links(2, 1, LinkModel(constant(1), model)), 20_000, step=SECOND)
    ]
    assert lost == [
        not delays
        for delays in send_many(Links(2, 1, LinkModel(constant(1), model)), 20_000, step=1)
    ]
    for before, probability in ((False, to_bad), (True, 1 - to_good)):
        after = [is_lost for was_lost, is_lost in pairwise(lost) if was_lost == before]
        assert sum(after) == pytest.approx(
            probability * len(after),
            abs=4 * math.sqrt(len(after) * probability * (1 - probability)) + 1e-9,
        )


def losses(model: Loss, *pairs: tuple[int, int]) -> dict[tuple[int, int], Any]:
    """Send two datagrams a second on each link for an hour, and return which ones were lost."""
    links = Links(6, 5, LinkModel(constant(1), model))
    rows = [
        [not links.arrivals(*pair, 100, step * SECOND // 2) for pair in pairs]
        for step in range(7_200)
    ]
    return dict(zip(pairs, np.array(rows, float).T, strict=True))


def test_loss_bursts_are_correlated_by_node_link_or_group() -> None:
    bursts: dict[str, Any] = {"lasts": SECOND, "apart": 9 * SECOND}

    def together(
        lost: dict[tuple[int, int], Any], one: tuple[int, int], other: tuple[int, int]
    ) -> float:
        return float(np.corrcoef(lost[one], lost[other])[0, 1])

    by_node = losses(Loss(**bursts), (0, 1), (0, 2), (2, 0), (2, 3))
    # Both cross the line of node 0.
    assert together(by_node, (0, 1), (0, 2)) == pytest.approx(0.9 * 0.1 / 0.19, abs=0.1)
    # A node's bursts affect both directions.
    assert together(by_node, (0, 1), (2, 0)) == pytest.approx(0.9 * 0.1 / 0.19, abs=0.1)
    assert together(by_node, (0, 1), (2, 3)) == pytest.approx(0, abs=0.1)
    by_link = losses(Loss(**bursts, of="link"), (0, 1), (0, 2), (1, 0))
    assert by_link[0, 1].mean() == pytest.approx(0.1, abs=0.03)
    assert together(by_link, (0, 1), (0, 2)) == pytest.approx(0, abs=0.1)
    assert together(by_link, (0, 1), (1, 0)) == pytest.approx(0, abs=0.1)
    groups = frozenset({0, 1}), frozenset({2, 3})
    by_group = losses(Loss(**bursts, groups=groups), (0, 4), (5, 1), (2, 4), (4, 5))
    assert not by_group[4, 5].any()  # in no group
    assert together(by_group, (0, 4), (5, 1)) == pytest.approx(1)
    assert together(by_group, (0, 4), (2, 4)) == pytest.approx(0, abs=0.1)
    at_once = losses(Loss(**bursts, of="link", together=True), (0, 1), (4, 3))
    assert together(at_once, (0, 1), (4, 3)) == pytest.approx(1)


@pytest.mark.parametrize(
    "model",
    [
        Loss(0.1, 0.5, SECOND, 3 * SECOND),
        Loss(0.1, 0.5, SECOND, 3 * SECOND, together=True),
        Loss(0.1, 0.5, SECOND, 3 * SECOND, "link"),
        Loss(0.0, 0.8, SECOND, 3 * SECOND, groups=(frozenset({0}), frozenset({1, 2}))),
    ],
)
def test_mean_loss_matches_the_measured_loss(model: Loss) -> None:
    assert losses(model, (0, 1))[0, 1].mean() == pytest.approx(model.mean_loss(0, 1), abs=0.03)


def deliver_all(
    links: Links, datagrams_sent: list[tuple[int, int, int, int]]
) -> dict[int, list[int]]:
    """Deliver (time, source, target, size) datagrams step by step.

    Return arrival times by index.
    """
    pending = [
        (now, index, source, links.next_number(source, target))
        for index, (now, source, target, _) in enumerate(datagrams_sent)
    ]
    arrived: dict[int, list[int]] = {index: [] for index in range(len(datagrams_sent))}
    heapify(pending)
    while pending:
        now, index, position, number = heappop(pending)
        _, source, target, size = datagrams_sent[index]
        if position == target:
            arrived[index].append(now)
        else:
            for at, next_position in links.cross(source, target, number, position, size, now):
                heappush(pending, (at, index, next_position, number))
    return arrived


SLOW = LinkModel(constant(50), bandwidth=8_000_000)  # one byte per microsecond


def test_traffic_shares_the_uplink_and_the_downlink_of_a_node() -> None:
    sent = deliver_all(
        Links(4, 1, SLOW), [(0, 0, 1, 1000), (0, 0, 2, 1000), (0, 0, 3, 1000), (0, 1, 0, 500)]
    )
    # Each datagram crosses an uplink and then a downlink.
    assert sent == {0: [2_000_050], 1: [3_000_050], 2: [4_000_050], 3: [1_000_050]}
    received = deliver_all(
        Links(4, 1, SLOW),
        [(0, 1, 0, 1000), (0, 2, 0, 1000), (0, 3, 0, 1000), (9_000_000, 1, 0, 1000)],
    )
    # The last datagram finds the downlink idle again.
    assert received == {0: [2_000_050], 1: [3_000_050], 2: [4_000_050], 3: [11_000_050]}


def test_queue_drops_only_datagrams_that_do_not_fit() -> None:
    links = Links(2, 1, LinkModel(constant(0), bandwidth=8_000_000, queue=3000))
    assert [bool(links.arrivals(0, 1, 1000, 0)) for _ in range(5)] == [True] * 3 + [False] * 2
    assert not links.arrivals(0, 1, 1000, 999_000)  # 2,001 bytes are unsent
    assert links.arrivals(0, 1, 1000, 1_000_000) == (4_000_000,)  # exactly 2,000 are
    assert links.unsent_bytes(0, 1_000_000) == 3_000 + 3_000  # queued and dropped
    assert links.arrivals(0, 1, 5000, 4_000_000) == (9_000_000,)  # an idle line takes any size
    assert links.lost == {"loss": 0, "queue": 3, "unreachable": 0}


def test_per_node_and_per_link_overrides_have_their_own_bandwidth() -> None:
    fast = LinkModel(constant(50), bandwidth=80_000_000)
    links = Links(4, 1, SLOW, {(0, 3): fast}, lines={0: fast, ~1: LinkModel(constant(50))})
    datagrams_sent = [(0, 0, 1, 1000), (0, 0, 2, 1000), (0, 0, 3, 1000)]
    # Node 0 has a fast uplink, node 1 an unlimited downlink, and node 2 the default. The link from
    # 0 to 3 has a dedicated line.
    assert deliver_all(links, datagrams_sent) == {0: [100_050], 1: [1_200_050], 2: [100_050]}
    links.degrade(1, {2}, fast)
    assert deliver_all(links, [(9_000_000, 0, 2, 1000)]) == {0: [9_200_050]}
    links.restore(1)
    assert deliver_all(links, [(19_000_000, 0, 2, 1000)]) == {0: [20_100_050]}


def underlay(model: LinkModel, edges: Iterable[tuple[int, int]], nodes: int) -> Links:
    graph = Graph.from_edges(nodes, edges)
    return Links(nodes, 1, model, table=RouteTable(graph.neighbours, model, {}))


def test_underlay_hops_store_and_forward_and_share_their_bandwidth() -> None:
    line = [(node, node + 1) for node in range(10)]
    assert deliver_all(underlay(SLOW, line, 11), [(0, 0, 10, 1000)]) == {0: [10 * 1_000_050]}
    # All of these cross the cable from 5 to 6, whatever their target.
    got = deliver_all(underlay(SLOW, line, 11), [(0, 5, 6 + n % 5, 1000) for n in range(20)])
    assert sorted(at[0] - (n % 5) * 1_000_050 for n, at in got.items()) == [
        n * 1_000_000 + 50 for n in range(1, 21)
    ]
    both = deliver_all(underlay(SLOW, line, 11), [(0, 5, 6, 1000), (0, 6, 5, 1000)])
    assert both == {0: [1_000_050], 1: [1_000_050]}  # each direction is a line


def test_each_node_pair_always_uses_the_same_one_of_several_shortest_paths() -> None:
    square = [(0, 1), (1, 3), (0, 2), (2, 3), (3, 4), (3, 5), (3, 6), (3, 7), (3, 8)]
    links = underlay(SLOW, square, 9)
    first = {target: links.cross(0, target, 0, 0, 100, 0)[0][1] for target in range(3, 9)}
    assert {*first.values()} == {1, 2}
    assert first == {
        target: links.cross(0, target, 1, 0, 100, 10**9)[0][1] for target in range(3, 9)
    }


@pytest.mark.parametrize(
    "model",
    [
        LinkModel(uniform(1, 10**6), Loss(0.2)),
        LinkModel(constant(10**5), Loss(0.05, 0.5, SECOND, SECOND)),
    ],
)
def test_hop_by_hop_delivery_matches_end_to_end_delivery(model: LinkModel) -> None:
    line = [(node, node + 1) for node in range(5)]
    datagrams_sent = [(n * SECOND, 0, 5, 100) for n in range(500)]
    at_once = underlay(model, line, 6)
    by_cable = underlay(replace(model, bandwidth=10**15), line, 6)
    whole, steps = deliver_all(at_once, datagrams_sent), deliver_all(by_cable, datagrams_sent)
    assert [len(at) for at in whole.values()] == [len(at) for at in steps.values()]
    assert all(
        abs(one[0] - other[0]) < 100
        for one, other in zip(whole.values(), steps.values(), strict=True)
        if one
    )
    assert at_once.lost == by_cable.lost


@given(st.integers(0, 1000), st.integers(1, 4000), st.floats(0, 1))
def test_every_datagram_arrives_or_is_counted_as_lost_once(
    seed: int, queue: int, loss: float
) -> None:
    links = Links(
        2, seed, LinkModel(uniform(0, 9), Loss(loss), bandwidth=10**7, queue=queue, duplicate=0.3)
    )
    got = send_many(links, 50, size=1300)
    assert links.sent == 50 == sum(map(bool, got)) + sum(links.lost.values())


def test_duplicates_have_independent_delays() -> None:
    got = send_many(Links(2, 1, LinkModel(uniform(0, 10**9), duplicate=1.0)), 100)
    assert all(len(delays) == 2 and delays[0] != delays[1] for delays in got)
    got = send_many(Links(2, 1, LinkModel(constant(1), duplicate=0.2)), 10_000)
    assert abs(got.count((1, 1)) / 10_000 - 0.2) < 4 * math.sqrt(0.16 / 10_000)


def test_reordered_datagrams_arrive_late_by_the_configured_reorder_delay() -> None:
    got = send_many(Links(2, 1, LinkModel(constant(10), reorder=0.25, reorder_delay=5)), 10_000)
    assert set(got) == {(10,), (15,)}
    assert abs(got.count((15,)) / 10_000 - 0.25) < 4 * math.sqrt(0.1875 / 10_000)


def test_override_applies_to_one_direction() -> None:
    links = Links(
        3, 1, LinkModel(constant(10)), {(0, 1): LinkModel(constant(99), bandwidth=8 * 10**9)}
    )
    assert links.arrivals(0, 1, 7, 0) == (106,)
    assert links.arrivals(1, 0, 7, 0) == links.arrivals(0, 2, 7, 0) == (10,)


def test_each_hop_draws_its_own_latency_and_loss() -> None:
    def hops(source: int, target: int) -> int:
        return {(0, 1): 3, (1, 0): UNREACHABLE}[source, target]

    assert Links(2, 1, LinkModel(constant(10)), hops=hops).arrivals(0, 1, 9, 0) == (30,)
    links = Links(2, 1, LinkModel(uniform(0, 1000), Loss(0.2)), hops=hops)
    got = [delays[0] for delays in send_many(links, 20_000) if delays]
    lost = 1 - 0.8**3
    assert abs(1 - len(got) / 20_000 - lost) < 4 * math.sqrt(lost * (1 - lost) / 20_000)
    assert abs(np.var(got) / (3 * 1000**2 / 12) - 1) < 0.05  # three draws, not one draw times three
    assert links.arrivals(1, 0, 9, 0) == () and links.lost["unreachable"] == 1
    assert links.stream_arrival(1, 0, 9, 0) == (-1, 0)


def test_lossless_tcp_message_takes_one_latency() -> None:
    assert Links(2, 1, LinkModel(constant(10))).stream_arrival(0, 1, 500_000, 5) == (15, 0)


def backoff_time(retries: int) -> int:
    """Return the total timeout (ns) before the last attempt. It doubles from 200 ms up to 120 s."""
    return sum(min(200 * MILLISECOND * 2**k, 120_000 * MILLISECOND) for k in range(retries))


def test_tcp_retransmits_with_exponential_backoff() -> None:
    links = Links(2, 1, LinkModel(constant(10), Loss(0.75)))
    tries = []
    for n in range(4000):
        now = n * 10 * MILLISECOND
        arrival, extra = links.stream_arrival(0, 1, 100, now)
        retries, rest = divmod(extra, 152)
        assert rest == 0
        assert arrival == (now + 10 + backoff_time(retries)) or (arrival == -1 and retries == 15)
        tries.append(retries)
    for count in (0, 1, 5):
        share = 0.25 * 0.75**count
        assert abs(tries.count(count) / 4000 - share) < 4 * math.sqrt(share * (1 - share) / 4000)
    assert 11 < max(tries) <= 15


def test_tcp_message_arrives_with_its_slowest_segment() -> None:
    links = Links(2, 1, LinkModel(constant(10), Loss(0.1)))
    extras = []
    for _ in range(300):
        arrival, extra = links.stream_arrival(0, 1, 1448 * 100, 0)
        assert arrival in [10 + backoff_time(retries) for retries in range(9)]
        assert extra % 1500 == 0
        extras.append(extra // 1500)
    variance = 100 * 0.1 / 0.81  # of a sum of 100 independent geometric numbers
    assert abs(np.mean(extras) - 100 / 9) < 4 * math.sqrt(variance / 300)
    assert abs(np.var(extras) / variance - 1) < 4 * math.sqrt(2 / 300)
    assert links.lost["loss"] == 0


def test_tcp_gives_up_after_15_retries() -> None:
    links = Links(2, 1, LinkModel(constant(10), Loss(1.0)))
    assert links.stream_arrival(0, 1, 100, 0) == (-1, 15 * 152)


def send_mixed(model: LinkModel, seed: int) -> tuple[list[Any], dict[str, int]]:
    """Send some datagrams and TCP messages, and return their arrivals and the loss counts."""
    links = Links(
        3, seed, model, {(1, 2): LinkModel(constant(5))}, lambda source, target: source + target
    )
    return [
        (links.arrivals(0, 1, 900, n * 1000), links.stream_arrival(1, 2, 9000, n * 1000))
        for n in range(10)
    ], links.lost


@given(MODELS, st.integers(0, 2**64 - 1))
def test_compiled_and_plain_links_give_the_same_arrivals(
    in_plain_python: InPlainPython, model: LinkModel, seed: int
) -> None:
    assert send_mixed(model, seed) == in_plain_python(send_mixed, model, seed)


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Loss(1.01), "between 0 and 1, got 1.01"),
        (lambda: Loss(math.nan), "between 0 and 1"),
        (lambda: Loss(heavy=1.2), "heavy must be between"),
        (lambda: LinkModel(constant(1), bandwidth=0), "above 0 bit/s"),
        (lambda: LinkModel(constant(1), queue=-1), "at least 0 bytes"),
        (lambda: LinkModel(constant(1), reorder=0.1), "reordering needs a delay"),
        (lambda: LinkModel(constant(1), duplicate=2.0), "duplicate must be between"),
        (lambda: Links(2**24 + 1, 1, LinkModel(constant(1))), "1 to 16777216 nodes"),
        (
            lambda: Links(2, 1, LinkModel(constant(1)), {(0, 2): LinkModel(constant(1))}),
            "0 -> 2; expected nodes from 0 to 1",
        ),
    ],
)
def test_out_of_range_link_settings_are_refused(make: Callable[[], object], message: str) -> None:
    with pytest.raises(SettingError, match=message):
        make()
