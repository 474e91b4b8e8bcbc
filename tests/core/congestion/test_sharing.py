"""How the rate limits of a node and its peers are divided among links and messages."""

import pytest

from priomon_core.config import NO_LIMIT, SECOND
from priomon_core.congestion.line_reports import HEARSAY
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD, Meter
from priomon_core.congestion.path_limits import QUEUED_BYTES
from tests.support.lone_node import MS, LoneNode, report_of


@pytest.fixture
def node():
    return LoneNode()


@pytest.mark.parametrize(
    ("own", "neighbours", "report", "path", "link", "line", "critical"),
    [
        (0, 1, None, 0, 0, 0, 0),
        (1000, 1, None, 0, 800, 1000, 0),
        (1000, 3, None, 0, 320, 1000, 0),  # the link to the parent counts half
        (0, 3, {"rate": 1000}, 0, 800, 1000, 800),
        (0, 1, {"rate": 7000, "links": 4}, 0, 1600, 7000, 2800),
        (0, 1, {"rate": 1000, "number": HEARSAY}, 0, 800, 1000, 0),
        (500, 1, {"rate": 1000}, 0, 400, 500, 800),
        (5000, 1, {"rate": 1000}, 0, 800, 1000, 800),
        (0, 1, {"rate": 1, "links": 9}, 0, 1, 1, 1),  # 0 would mean no limit
        (0, 1, None, 300, 300, 300, 300),
        (1000, 1, None, 300, 300, 1000, 0),
    ],
)
def test_lowest_limit_applies(node, own, neighbours, report, path, link, line, critical):
    sharing, key = node.sharing, node.keys[0]
    sharing.rate, sharing.neighbours = own, node.keys[:neighbours]
    if report:
        sharing.reports.add(report_of(key, **report), node.now)
    if path:
        sharing.path_limits.rates[key] = path
    assert sharing.link_rate(key) == link
    assert sharing.line_rate(key) == line
    assert sharing.critical_rate_to(key) == critical
    assert sharing.is_slow(node.peer(key)) is (line > 0)
    assert sharing.max_bulk_bytes(node.peer(key)) == (line // 2 if line else NO_LIMIT)


def test_tree_link_may_use_its_whole_room_in_a_shared_queue_for_one_delta(node):
    sharing, key = node.sharing, node.keys[0]
    sharing.linked_peers = [node.peer(key)]
    assert sharing.max_bulk_bytes(node.peer(key)) == NO_LIMIT
    sharing.path_limits.rates[key] = 300
    assert sharing.max_bulk_bytes(node.peer(key)) == 150  # the queue may be on either node's line
    node.measure(node.keys[1], MS)
    assert sharing.max_bulk_bytes(node.peer(key)) == QUEUED_BYTES
    sharing.reports.add(report_of(key, rate=400), node.now)
    assert sharing.max_bulk_bytes(node.peer(key)) == 200


def test_measured_path_limit_overrides_a_guess_about_the_neighbour(node):
    sharing, key = node.sharing, node.keys[0]
    sharing.neighbours = [key]
    sharing.reports.add(report_of(key, rate=300, number=HEARSAY), node.now)
    sharing.path_limits.rates[key] = 1500
    sharing.expire(node.now)
    assert sharing.link_rate(key) == 1500


@pytest.mark.parametrize(("number", "rate"), [(HEARSAY, 0), (1, 240)])
def test_link_on_the_local_network_is_limited_by_a_report_but_not_by_a_guess(node, number, rate):
    key = node.keys[0]
    node.measure(key, SECOND // 1000)
    node.sharing.reports.add(report_of(key, rate=300, number=number, links=1), node.now)
    assert node.sharing.link_rate(key) == rate


@pytest.mark.parametrize(("own_rate", "link_rate"), [(500, 400), (10_000, 250)])
def test_path_limit_also_applies_to_a_node_whose_own_limit_is_high(node, own_rate, link_rate):
    node.sharing.rate = own_rate
    node.sharing.neighbours = node.keys[:1]
    node.sharing.path_limits.start(node.keys[0], 4 * SECOND)
    node.sharing.expire(node.now)
    assert node.sharing.link_rate(node.keys[0]) == link_rate


@pytest.mark.parametrize(("rate", "backlog"), [(0, 0), (1000, 400 * MS)])
def test_queued_messages_occupy_a_limited_line_one_after_another(node, rate, backlog):
    node.sharing.rate = rate
    for _ in range(2):
        node.sharing.reserve_line(250 - DATAGRAM_OVERHEAD, node.now)
    assert node.sharing.backlog(node.now + 100 * MS) == backlog
    assert node.sharing.backlog(node.now + SECOND) == 0


def count_bulk(node, key, seconds):
    """Offer a bulk message of 100 bytes every 10 ms, and return how many are admitted."""
    admitted = 0
    for _ in range(100 * seconds):
        node.now += 10 * MS
        admitted += node.sharing.admit_bulk(node.peer(key), 100 - DATAGRAM_OVERHEAD, node.now)
    return admitted


def test_bulk_messages_take_three_tenths_of_a_slow_peers_rate(node):
    slow, fast = node.keys[:2]
    node.congestion.controller.add_report(report_of(slow, 1000), node.now)
    assert count_bulk(node, slow, 1) == 6  # a second's backlog is allowed
    node.sharing.expire(node.now)
    assert count_bulk(node, slow, 5) == pytest.approx(15, abs=1)
    assert not node.congestion.has_room(node.peer(slow), node.now)
    assert node.congestion.has_room(node.peer(fast), node.now)
    assert node.sharing.admit_bulk("a joining node", 1000, node.now)
    assert count_bulk(node, fast, 1) == 100


@pytest.mark.parametrize(("backlog", "admitted"), [(1000, 100), (3000, 3)])
def test_bulk_messages_get_three_tenths_of_a_saturated_line(node, backlog, admitted):
    node.limit()
    node.sharing.rate = 1000
    node.congestion.controller.count_sent(backlog - DATAGRAM_OVERHEAD, node.now)
    assert count_bulk(node, node.keys[0], 1) == admitted


@pytest.mark.parametrize("direction", ["count_sent", "count_received"])
@pytest.mark.parametrize(("size", "has_room"), [(249, True), (250, False)])
def test_anti_entropy_waits_for_a_backlog_of_a_quarter_second(node, direction, size, has_room):
    node.limit()
    node.sharing.rate = 1000
    getattr(node.congestion.controller, direction)(size - DATAGRAM_OVERHEAD, node.now)
    assert node.congestion.has_room(None, node.now) is has_room


@pytest.mark.parametrize(
    ("limited", "answers", "are_rare", "is_slower"),
    [
        (0, "", True, False),
        (0, "ff", True, False),  # too few to tell
        (0, "fff", True, True),
        (3, "", True, False),  # of nine nodes
        (4, "", False, False),
        (1, "sf", True, False),
        (1, "ssf", False, False),
        (1, "sfff", True, False),
        (1, "sffff", True, True),
        (1, "ssffff", True, True),  # only the last five count
        (1, "ssfff", True, False),
    ],
)
def test_node_compares_itself_with_the_slow_and_fast_peers_that_answered(
    node, limited, answers, are_rare, is_slower
):
    sharing = node.sharing
    for key in node.keys[:limited]:
        sharing.reports.add(report_of(key), node.now)
    sharing.note_peer(node.keys[0])
    node.limit()  # which discards the earlier answers
    for answer in answers:
        sharing.note_peer(node.keys[0 if answer == "s" else -1])
    assert sharing.are_slow_lines_rare() is are_rare
    assert not sharing.is_slower_than_peers(node.now + 15 * SECOND - 1)
    assert sharing.is_slower_than_peers(node.now + 15 * SECOND) is is_slower


@pytest.mark.parametrize(
    ("sent_at", "now", "throughput"),
    [([0], 0.5, 1000), ([0, 1], 2, 1000), ([0, 1], 5, 400), ([0, 5], 5, 400), ([0, 1], 6, 200)],
)
def test_throughput_is_the_mean_over_one_to_five_seconds(sent_at, now, throughput):
    meter = Meter(SECOND)
    for second in sent_at:
        meter.count(1000, 0, (1 + second) * SECOND)
    assert meter.throughput(int((1 + now) * SECOND)) == throughput


@pytest.mark.parametrize(("rate", "seconds"), [(0, 0), (1000, 2), (100, 3)])
def test_backlog_is_the_transmission_time_up_to_three_seconds(rate, seconds):
    meter = Meter(0)
    for _ in range(2):
        meter.count(1000, rate, SECOND)
    assert meter.backlog(SECOND) == seconds * SECOND
