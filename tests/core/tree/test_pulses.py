"""When the root sends pulses, when they are late, and when updates must leave to catch one."""

import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Pulse, decode_age, encode_age
from priomon_core.tree.links import NO_ROOT, PulseTracker
from tests.support.lone_node import MS, replica_with_peers

ROOT = 5
START = 1000 * SECOND


@pytest.fixture
def pulses():
    return PulseTracker(replica_with_peers(0)[0], SECOND)


@pytest.mark.parametrize(
    ("updates", "expected"),
    [(".........", "p...p...p"), (".u.u.....", "pp.Bp...p"), ("uuu......", "pBBp...p.")],
)
def test_root_pulses_with_updates_or_every_fourth_round_and_keeps_its_promise(
    pulses, updates, expected
):
    """A pulse is `p`, or `B` if it says that the root is busy and the next one follows."""
    sent = ""
    for second, update in enumerate(updates):
        is_sent = pulses.beat(update == "u", START + second * SECOND)
        sent += "." if not is_sent else "B" if pulses.pulse.busy else "p"
    assert sent == expected
    assert pulses.pulse.number == len(sent.replace(".", ""))


def test_new_root_with_a_data_budget_slows_down_to_its_send_interval(pulses):
    pulses.period = 100 * SECOND
    sent = [second for second in range(500) if pulses.beat(True, START + second * SECOND)]
    assert sent == [0, 1, 2, 3, 4, 6, 8, 11, 15, 20, 27, 36, 48, 96, 192, 292, 392, 492]


@pytest.mark.parametrize(
    ("busy", "period", "grace", "overdue", "gone"),
    [(True, 1, 0, 3, 7), (False, 1, 0, 6, 10), (True, 1, 2, 5, 9), (False, 10, 0, 30, 70)],
)
def test_late_pulse_starts_a_search_and_later_ends_the_root(
    pulses, busy, period, grace, overdue, gone
):
    pulses.period, pulses.grace = period * SECOND, grace * SECOND
    pulses.follow(Pulse(ROOT, 7, 0, busy), MS, START)
    assert [pulses.is_overdue(START + overdue * SECOND + ns) for ns in (0, 1)] == [False, True]
    assert [pulses.check_root((), START + gone * SECOND + ns) for ns in (0, 1)] == [False, True]
    # Others may still spread the old root's last pulse. Only a newer one shows that it is back.
    is_better = [pulses.is_better(Pulse(ROOT, number, 0), False, (), START) for number in (7, 8)]
    assert is_better == [False, True]


@pytest.mark.parametrize(
    ("offered", "accepted_if"),
    [
        (Pulse(ROOT, 6, 0), ""),
        (Pulse(ROOT, 7, 2), "fine overdue orphan metered"),
        (Pulse(ROOT, 7, 3), "orphan metered"),
        (Pulse(ROOT, 7, 4), "orphan"),
        (Pulse(ROOT, 7, 5), ""),  # it may come from a descendant
        (Pulse(ROOT, 8, 2), "fine overdue orphan metered"),
        (Pulse(ROOT, 8, 9), "overdue orphan metered"),
        (Pulse(ROOT - 1, 1, 9), "fine overdue orphan metered"),
        (Pulse(ROOT - 2, 1, 0), ""),  # that root has departed
        (Pulse(ROOT + 1, 9, 0), ""),
        (Pulse(NO_ROOT, 9, 0), ""),
    ],
)
def test_offer_is_better_only_if_it_cannot_close_a_cycle(pulses, offered, accepted_if):
    pulses.follow(Pulse(ROOT, 7, 3, busy=True), MS, START)
    accepted = []
    for state in ("fine", "overdue", "orphan", "metered"):  # a metered orphan
        pulses.period = (10 if state == "metered" else 1) * SECOND
        now = START + (4 * SECOND if state == "overdue" else 0)
        if pulses.is_better(offered, state in ("fine", "overdue"), {ROOT - 2}, now):
            accepted.append(state)
    assert accepted == accepted_if.split()


def test_node_that_declines_follows_any_root_but_not_its_own_old_pulse(pulses):
    pulses.beat(True, START)
    own = pulses.pulse
    pulses.decline(True)
    assert pulses.is_better(Pulse(NO_ROOT - 1, 1, 0), False, (), START)
    assert not pulses.is_better(own, False, (), START)
    pulses.decline(False)
    assert pulses.pulse == own


@pytest.mark.parametrize(
    ("parents_lead", "round_trip", "lead"),
    [(1, 1, 33), (1, 100, 132), (1, 400, 432), (495, 100, 626), (495, 600, 126)],
)
def test_push_leaves_early_enough_to_travel_with_the_next_pulse(
    pulses, parents_lead, round_trip, lead
):
    pulses.follow(Pulse(ROOT, 1, 0, True, encode_age(parents_lead * MS)), round_trip * MS, START)
    turn = pulses.next_turn(START)
    assert (START + SECOND - turn) / MS == pytest.approx(lead, abs=1)
    assert pulses.next_turn(turn) == turn + SECOND
    assert decode_age(pulses.pulse.lead) / MS == pytest.approx(lead, rel=0.05)


@pytest.mark.parametrize(
    ("delays", "shift"),
    [([0, 300], 4), ([0, 300, 700], 12), ([0, 300, 0], 0), ([300, 0], 0), ([0] + [300] * 7, 300)],
)
def test_turn_follows_the_earliest_pulses_unless_they_stay_late(pulses, delays, shift):
    for number, delay in enumerate(delays):
        now = START + number * SECOND + delay * MS
        pulses.follow(Pulse(ROOT, number + 1, 0, True), 0, now)
    lead = decode_age(0) + SECOND // 32
    assert (pulses.next_turn(now) + lead) % SECOND / MS == pytest.approx(shift, abs=1)


@pytest.mark.parametrize(("late", "earlier"), [([25], 25), ([30, 30], 40), ([40], 0)])
def test_children_whose_updates_just_missed_the_push_go_earlier_for_a_while(pulses, late, earlier):
    def lead_after(count):
        for _ in range(count):
            pulses.follow(Pulse(ROOT, 1, 0, True), 50 * MS, START)
        return decode_age(pulses.pulse.lead) / MS

    usual = lead_after(1)
    for milliseconds in late:
        pulses.note_child_update(pulses.next_turn(START) + milliseconds * MS)
    assert lead_after(1) == pytest.approx(usual + earlier, rel=0.1)
    assert lead_after(200) == usual


@pytest.mark.parametrize(
    ("was_busy", "root", "periods"),
    [(False, ROOT, 1), (True, ROOT - 1, 1), (True, ROOT, 7)],
    ids=["idle root", "new root", "long gap"],
)
def test_turn_follows_a_pulse_at_once_if_it_could_not_be_predicted(pulses, was_busy, root, periods):
    pulses.follow(Pulse(ROOT, 1, 0, was_busy), 0, START)
    turn = pulses.next_turn(START)
    now = START + periods * SECOND + 300 * MS
    pulses.follow(Pulse(root, 1 + periods, 0, True), 0, now)
    assert pulses.next_turn(now) - now == turn - START
