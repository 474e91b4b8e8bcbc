"""The dense format: exact sizes, and no version that was not published."""

from contextlib import suppress
from itertools import pairwise
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import SECOND, GossipSettings
from priomon_core.encoding import Reader
from priomon_core.errors import WireError
from priomon_core.metrics import ABSENT, MAX_LEVEL, MAX_METRICS, Metric, Priority
from priomon_core.repair import Repair
from priomon_core.state import codes
from priomon_core.state.dense import NARROW_SLACK, UNKNOWN_ROSTER, WIDE_SLACK, as_decoded
from priomon_core.state.description import THIS_RELEASE, Release, format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Buckets, Claim, Delta, Digest, Push, State, decode_age
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import MAX_VERSION, Row, varint_size
from priomon_core.tree.links import Flow
from priomon_core.wire.bits import BitReader, pack_bits
from tests.support.datagrams import CODEC
from tests.support.wire_cases import RECORDED_DENSE
from tests.support.wire_layout import PAGE, Layout

LAYOUT = Layout(PAGE.read_text("utf-8"))
CODES = [code for code in vars(codes).values() if isinstance(code, codes.Code)]
WEEK_OLD = 250_000  # a version
NOW = 100_000 * SECOND
LEVELS = (0, 1, 200, 256, 257, 5000, 10**6, -1, MAX_LEVEL, -MAX_LEVEL, ABSENT + 9)
every_code = pytest.mark.parametrize("code", CODES, ids=lambda code: code.name)


def pair(size=6, version=WEEK_OLD, metrics=4, release=THIS_RELEASE, budget=0):
    """Return the replicas in the first and the last slot of a cluster, with equal versions."""
    declared = [Metric(f"m{index}", "", 1) for index in range(metrics)]
    about = format_description(declared, release=release, budget=budget)
    members = [Identity(f"n{i}", 1, Address("10.0.0.1", i + 1), about) for i in range(size)]
    members.sort(key=lambda member: member.key)
    replicas = AgentReplica(members[0], declared), AgentReplica(members[-1], declared)
    for replica in replicas:
        for member in members:
            replica.introduce(member)
        for slot in range(size):
            replica.versions[slot] = version
        replica.survey()
    return replicas


def build_pushes(sender, updates, slack=NARROW_SLACK, limit=1200):
    """Apply {slot: (steps, age, changes)} to a replica, and return the pushes that follow."""
    flow = Flow(sender, GossipSettings(datagram_limit=limit, burst=64))
    group = flow.start_child_log()
    for slot, (steps, age, changes) in updates.items():
        group.log_published(slot, sender.versions[slot])
        sender.versions[slot] += steps
        sender.values.publish(slot, sender.versions[slot], changes, NOW - age)
    pushes = flow.build_pushes(flow.pending(group, Priority.LOW, NOW, False, slack=slack), 1, 1)
    for push in pushes:
        push.size += 1  # the acknowledgement, which a `Sender` counts
    return pushes


def build_selection(sender, receiver):
    repair = Repair(sender, GossipSettings(settling=0))
    repair.receive(Buckets(receiver.key, 1, Row(2)), "peer", NOW)
    ((_, selection),) = repair.outbox
    return selection


def example(slack=NARROW_SLACK, version=WEEK_OLD):
    sender, receiver = pair(version=version)
    updates = {0: (1, SECOND // 10, [(0, 24)]), 3: (2, SECOND, [(0, 200), (2, 0)])}
    (push,) = build_pushes(sender, updates, slack)
    return sender, receiver, push


@every_code
def test_ranges_are_as_documented_and_hold_each_number_once(code):
    assert code.ranges == LAYOUT.codes[code.name]
    ranges = [(first, first + 2**width) for first, width in sorted(code.ranges)]
    assert all(end == first for (_, end), (first, _) in pairwise(ranges))
    assert ranges[0][0] <= 0 < code.limit < ranges[-1][1]


@pytest.mark.parametrize("bits", [10, 13, 20, 27])
def test_fine_and_negative_values_take_about_as_much_space_as_a_varint(bits):
    level = 2**bits - 1
    assert codes.LEVEL.size(level) <= 8 * varint_size(level) + 3
    assert codes.LEVEL.size(-level) <= 8 * varint_size(level) + 11


@pytest.mark.parametrize("metrics", range(1, MAX_METRICS + 1))
def test_bitmap_of_many_metrics_takes_about_as_much_space_as_a_varint(metrics):
    assert codes.CHANGED.size(2**metrics - 1) < 8 * (varint_size(2**metrics - 1) + 2)


@every_code
def test_numbers_at_the_ends_of_each_range_round_trip_up_to_the_limit(code):
    ends = [number for first, width in code.ranges for number in (first, first + 2**width - 1)]
    for number in (*ends, code.limit, code.limit + 1):
        assert code.size(number) == len(code.encode(number))
        reader = BitReader(Reader(pack_bits(code.encode(number))))
        if abs(number) <= code.limit:
            assert reader.number(code) == number
        else:
            with pytest.raises(WireError, match="beyond the limit"):
                reader.number(code)


@pytest.mark.parametrize("metrics", range(1, MAX_METRICS + 1))
def test_pushes_have_their_counted_size_and_carry_their_updates(metrics):
    random = Random(metrics)
    sender, receiver = pair(30, random.choice((1, WEEK_OLD, MAX_VERSION - 5000)), metrics)
    oldest = random.choice((SECOND // 100, 2 * SECOND, NOW))
    updates = {}
    for slot in random.sample(range(29), random.randint(1, 29)):
        changed = sorted(random.sample(range(metrics), random.randint(0, metrics)))
        changes = tuple((metric, random.choice(LEVELS)) for metric in changed)
        updates[slot] = random.choice((1, 1, 2, 4, 30, 5000)), random.randrange(oldest), changes

    for push in build_pushes(sender, updates, random.choice((NARROW_SLACK, WIDE_SLACK)), 512):
        data = CODEC.encode(push, sender, NOW)
        assert len(data) == push.size <= 512
        heard = CODEC.decode(data, receiver)
        documented = LAYOUT.read(data)["dense entries"]
        for (slot, update), levels in zip(heard.updates.items(), documented, strict=True):
            _, age, changes = updates[slot]
            assert update.levels == changes == levels
            rounding = min(oldest / 3, 0.15 * SECOND)
            assert decode_age(update.age) == pytest.approx(age, abs=0.1 * age + rounding)
        receiver.take(heard, 1, NOW)
    assert list(receiver.versions) == list(sender.versions)


@pytest.mark.parametrize("slack", [NARROW_SLACK, WIDE_SLACK])
@pytest.mark.parametrize("steps", [1, 2, 3, 4, 11, 12, 2047])
def test_simulated_and_real_nodes_read_the_true_version_or_nothing(slack, steps):
    sender, receiver = pair()
    (push,) = build_pushes(sender, {1: (1, 0, [(0, 5)]), 2: (steps, 0, [(0, 7)])}, slack)
    data = CODEC.encode(push, sender, NOW)
    edges = (0, steps, -slack // 2, steps + slack // 2, -slack, slack, 4 * slack, 21 - WEEK_OLD)
    for ahead in {edge + offset for edge in edges for offset in range(-20, 20)}:
        receiver.versions[2] = WEEK_OLD + ahead
        real = CODEC.decode(data, receiver)
        simulated = as_decoded(push, receiver.versions, receiver.roster_checksum)
        assert (real.checksum, real.entries.count) == (simulated.checksum, simulated.entries.count)
        if real.checksum == UNKNOWN_ROSTER:
            assert not real.updates and not -slack // 2 <= ahead <= steps + slack // 2
        else:
            assert real.updates[2].version == WEEK_OLD + steps


@pytest.mark.parametrize("departed", [[1], [4], [1, 2, 3, 4]])
def test_node_with_another_roster_reads_only_the_header(departed):
    sender, receiver, push = example()
    for slot in departed:
        receiver.withhold(receiver.values.keys[slot], True)
    real = CODEC.decode(CODEC.encode(push, sender, NOW), receiver)
    for heard in (real, as_decoded(push, receiver.versions, receiver.roster_checksum)):
        assert (heard.number, heard.checksum, heard.entries.count) == (2, UNKNOWN_ROSTER, 0)


def test_sizes_do_not_depend_on_the_versions():
    sizes = set()
    for version in (1, WEEK_OLD, MAX_VERSION - 2):
        sender, receiver, push = example(version=version)
        messages = push, build_selection(sender, receiver)
        sizes.add(tuple(len(CODEC.encode(message, sender, NOW)) for message in messages))
        sizes.add(tuple(message.size for message in messages))
    assert len(sizes) == 1


@pytest.mark.parametrize(
    ("ahead", "answer"), [(-129, Digest), (-128, Delta), (127, Delta), (128, Digest), (256, Digest)]
)
def test_selection_with_a_distant_version_is_answered_with_a_digest(ahead, answer):
    sender, receiver = pair()
    receiver.versions[2] += ahead
    simulated = build_selection(sender, receiver)
    real = CODEC.decode(CODEC.encode(simulated, sender, NOW), receiver)
    assert real.row is None or list(real.row) == list(sender.versions)
    for selection in (simulated, real):
        repair = Repair(receiver, GossipSettings())
        repair.receive(selection, "peer", NOW)
        assert [type(message) for _, message in repair.outbox] == [answer]


def test_selection_for_an_earlier_release_is_not_dense():
    assert not build_selection(*pair(release=Release("0.5.0", 1, 3))).dense


def test_selection_is_not_dense_if_a_data_budget_can_keep_versions_far_apart():
    assert not build_selection(*pair(budget=10**7)).dense


def encode_examples():
    sender, receiver, narrow = example()
    wide = example(WIDE_SLACK)[2].with_claims((Claim(7, State.ALIVE, 1),))
    messages = narrow, wide, build_selection(sender, receiver)
    return [CODEC.encode(message, sender, NOW).hex() for message in messages]


def test_messages_have_their_recorded_bytes():
    assert encode_examples() == [data for _, data in RECORDED_DENSE]


def check_refused_or_true(data, sender, receiver):
    """Assert that a datagram is refused, or names only the versions that the sender has."""
    with suppress(WireError):
        message = CODEC.decode(data, receiver)
        LAYOUT.read(data)
        if isinstance(message, Push):
            for slot, _, version, base, _, _ in message.entries:
                assert 0 <= base < version == sender.versions[slot]
        else:
            assert message.row is None or list(message.row) == list(sender.versions)


@pytest.mark.parametrize(("what", "text"), RECORDED_DENSE)
def test_damaged_datagram_yields_no_false_version(what, text):
    sender, receiver, _ = example()
    data = bytes.fromhex(text)
    for bit in range(8 * (len(data) - 1)):
        flipped = (int.from_bytes(data) ^ 1 << bit).to_bytes(len(data))
        check_refused_or_true(flipped, sender, receiver)
    for wrong_length in (data + b"\0", *(data[:length] for length in range(len(data)))):
        with pytest.raises(WireError):
            CODEC.decode(wrong_length, receiver)


@given(st.integers(0, 2**32))
def test_random_entries_yield_no_false_version(seed):
    """Random bytes would rarely reach the long codes, so this draws valid fields."""
    random = Random(seed)
    sender, receiver, push = example()

    def draw(code):
        first, width = random.choice(code.ranges)
        return first + random.getrandbits(width)

    count = random.randrange(3)
    bits = f"{random.getrandbits(11):011b}"
    for _ in range(count):
        between, mask = draw(codes.BETWEEN), draw(codes.CHANGED)
        bits += codes.SKIPPED.encode(draw(codes.SKIPPED)) + codes.BETWEEN.encode(between)
        bits += "".join(random.choices("01", k=codes.version_width(between + 1, NARROW_SLACK)))
        bits += codes.OLDER.encode(draw(codes.OLDER)) + codes.CHANGED.encode(mask)
        bits += "".join(codes.LEVEL.encode(draw(codes.LEVEL)) for _ in range(mask.bit_count()))
    header = CODEC.encode(push, sender, NOW)[: -push.entries.size - 1] + bytes([count])
    check_refused_or_true(header + pack_bits(bits), sender, receiver)
    check_refused_or_true(header + random.randbytes(random.randrange(12)), sender, receiver)
