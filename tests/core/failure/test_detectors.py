"""Each failure detector in isolation: what it sends, and when it accuses a node."""

from functools import partial
from math import erfc, log10, sqrt

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.baselines.count import Count
from priomon_core.baselines.phi import Phi, find_silent, z_score
from priomon_core.config import NEVER, SECOND, DetectionSettings
from priomon_core.errors import SettingError
from priomon_core.failure.heartbeats import Heartbeats, list_members
from priomon_core.failure.swim import Awareness, Detector, Swim
from priomon_core.metrics import BUILT_IN
from priomon_core.state.identity import Address, Identity
from priomon_core.state.replica import AgentReplica, Replica
from priomon_core.state.table import long_row_of

TARGET = 99
HALF = SECOND // 2


class RecordingActions:
    """Records what a detector does. It has four helpers that are used in turn."""

    def __init__(self) -> None:
        self.awareness = Awareness()
        self.done: list[tuple[object, ...]] = []
        self.accused: list[tuple[int, int]] = []
        self.condemned: list[tuple[int, int]] = []
        self._turn = 0

    def ping(self, key: int) -> None:
        self.done.append(("ping", key))

    def ask(self, helper: int, target: int) -> None:
        self.done.append(("ask", helper, target))

    def helpers(self, target: int, count: int) -> list[int]:
        self._turn += count
        return [1 + (self._turn + i) % 4 for i in range(count)]

    def accuse(self, key: int, now: int, rule: str) -> None:
        self.accused.append((key, now))

    def condemn(self, key: int, now: int, rule: str) -> None:
        self.condemned.append((key, now))


def pass_time(detector: Detector, end: int) -> None:
    """Wake a detector at each of its deadlines up to a time."""
    while detector.deadline <= end:
        detector.wake(detector.deadline)


def swim(**settings: int) -> tuple[Swim, RecordingActions]:
    actions = RecordingActions()
    return Swim(actions, DetectionSettings(**settings), SECOND), actions


def test_swim_retries_direct_and_indirect_probes_three_times_before_suspecting() -> None:
    detector, actions = swim()
    detector.contacted(TARGET, 0)
    pass_time(detector, HALF // 2 - 1)
    assert actions.done == []
    pass_time(detector, HALF - 1)
    assert actions.done == [("ping", TARGET)]
    pass_time(detector, HALF)
    assert actions.done[1:] == [
        ("ping", TARGET),
        ("ask", 4, TARGET),
        ("ask", 1, TARGET),
        ("ask", 2, TARGET),
    ]
    pass_time(detector, SECOND - 1)
    assert len(actions.done) == 13 and actions.accused == []
    pass_time(detector, SECOND)
    assert actions.accused == [(TARGET, SECOND)] and detector.deadline == NEVER


@pytest.mark.parametrize("heard_at", [1, HALF, SECOND - 1])
def test_swim_accepts_any_message_from_the_target_as_a_probe_reply(heard_at: int) -> None:
    detector, actions = swim()
    detector.contacted(TARGET, 0)
    pass_time(detector, heard_at - 1)
    detector.heard(TARGET, heard_at)
    assert detector.deadline == NEVER
    pass_time(detector, 10 * SECOND)
    assert actions.accused == []


@pytest.mark.parametrize(("spoke", "score"), [((), 1), ((1, 4), 1), ((1, 2, 4), 0)])
def test_swim_worsens_local_health_when_most_indirect_probers_do_not_reply(
    spoke: tuple[int, ...], score: int
) -> None:
    detector, actions = swim()
    detector.contacted(TARGET, 0)
    pass_time(detector, HALF)
    for helper in spoke:
        detector.heard(helper, HALF + 1)
    pass_time(detector, SECOND)
    assert actions.awareness.score == score and {
        helper for what, helper, *_ in actions.done if what == "ask"
    } == {1, 2, 3, 4}


def test_swim_lengthens_its_timeouts_when_local_health_is_poor() -> None:
    detector, actions = swim()
    actions.awareness.worsen(3)
    detector.contacted(TARGET, 0)
    assert detector.deadline == 4 * HALF // 2
    pass_time(detector, 4 * SECOND - 1)
    assert actions.accused == []
    detector.heard(TARGET, 4 * SECOND)
    assert actions.awareness.score == 2


def test_poor_health_adds_seconds_to_a_probe_at_a_long_period() -> None:
    _, actions = swim()
    detector = Swim(actions, DetectionSettings(), 60 * SECOND)
    actions.awareness.worsen(8)
    detector.contacted(TARGET, 0)
    pass_time(detector, 68 * SECOND)
    assert actions.accused == [(TARGET, 68 * SECOND)]


def test_swim_suspects_a_silent_node_when_indirect_probes_are_disabled() -> None:
    detector, actions = swim(indirect_probes=0)
    detector.contacted(TARGET, 0)
    pass_time(detector, SECOND)
    assert actions.accused == [(TARGET, SECOND)] and actions.done == [("ping", TARGET)] * 4


def test_swim_suspects_no_node_if_its_timer_fired_too_late_to_retry() -> None:
    detector, actions = swim()
    detector.contacted(TARGET, 0)
    detector.wake(SECOND)
    assert actions.accused == [] and actions.done == []


@pytest.mark.parametrize("answers", [False, True])
def test_swim_goes_on_with_a_probe_after_a_stall(answers: bool) -> None:
    detector, actions = swim()
    detector.contacted(TARGET, 0)
    detector.stalled(10 * SECOND)
    pass_time(detector, 10 * SECOND + HALF)  # time to read the socket
    assert actions.done == []
    if answers:
        detector.heard(TARGET, 10 * SECOND + HALF)
    pass_time(detector, 20 * SECOND)
    assert actions.accused == ([] if answers else [(TARGET, 11 * SECOND + HALF)])


def test_process_stall_cancels_the_pending_exchanges_of_count() -> None:
    actions = RecordingActions()
    detector = Count(actions, DetectionSettings(failures=1), SECOND)
    detector.contacted(TARGET, 0)
    detector.stalled(SECOND)
    pass_time(detector, 10 * SECOND)
    assert actions.accused == actions.condemned == []


def test_swim_does_not_reset_the_timeout_of_a_pending_probe() -> None:
    detector, actions = swim()
    detector.contacted(TARGET, 0)
    detector.contacted(TARGET, SECOND - 1)
    pass_time(detector, SECOND)
    assert actions.accused == [(TARGET, SECOND)]


def test_count_detector_declares_a_node_dead_after_consecutive_failures() -> None:
    actions = RecordingActions()
    detector = Count(actions, DetectionSettings(failures=3), SECOND)
    for i in range(6):
        detector.contacted(TARGET, 10 * i * SECOND)
        if i == 2:
            detector.heard(TARGET, 10 * i * SECOND + 1)
        pass_time(detector, (10 * i + 5) * SECOND)
    assert actions.condemned == [(TARGET, 51 * SECOND)]


@given(st.floats(0.5, 300))
def test_z_score_matches_the_normal_distribution(phi: float) -> None:
    z = z_score(phi)
    assert -log10(erfc(z / sqrt(2)) / 2) == pytest.approx(phi, rel=1e-6)


def phi(**settings: object) -> tuple[Phi, RecordingActions, Replica]:
    """Return a phi detector for the node in slot 1, with peers in slots 0 and 2."""
    others = sorted(
        (Identity(f"n{i}", 1, Address("10.0.0.1", 7946)) for i in range(3)), key=lambda one: one.key
    )
    replica = AgentReplica(others[1], BUILT_IN)
    for other in (others[0], others[2]):
        replica.introduce(other)
    actions = RecordingActions()
    chosen = DetectionSettings(**settings)
    actions.members = partial(list_members, replica)
    actions.send_heartbeat = Heartbeats(replica, chosen.heartbeat, SECOND).send_if_due
    return Phi(actions, chosen, SECOND), actions, replica


def test_phi_adapts_to_the_observed_update_interval() -> None:
    """After 100 updates at one per second, a silence becomes suspicious much sooner."""
    silences = []
    for versions in (1, 100):
        detector, actions, replica = phi(heartbeat=5 * SECOND)
        now = 0
        for version in range(1, versions + 1):
            replica.versions[0] = version
            detector.wake(now)
            now += SECOND
        last = now - SECOND
        while not actions.accused:
            detector.wake(now)
            now += SECOND
        silences.append((actions.accused[0][1] - last) // SECOND)
    assert silences[0] > 5 + 5 // 2 * 7
    assert 5 < silences[1] < silences[0] // 2


def test_phi_keeps_a_moving_average_of_the_intervals_between_updates() -> None:
    """Only the first of two members keeps publishing."""
    rows = [long_row_of([first, first]) for first in (1, 0, 5000, 2500)]
    seen, last, mean, deviation = rows

    def listen(version: int, now: int, grace: int = 0) -> list[int]:
        return find_silent([version, 1], seen, last, mean, deviation, now, 2000, grace)

    assert listen(1, 9999) == []
    assert listen(1, 10_001) == [0, 1]
    assert listen(1, 10_001, grace=1) == []
    assert listen(2, 13_000) == [1]
    assert (seen[0], last[0]) == (2, 13_000)
    assert (mean[0], deviation[0]) == (5000 + 8000 // 8, 2500 + (8000 - 2500) // 4)
    assert listen(3, 14_001) == [1]
    assert (mean[0], deviation[0]) == (6000 + (1001 - 6000) // 8, 3875 + (4999 - 3875) // 4)
    assert [row[1] for row in rows] == [1, 0, 5000, 2500]


def test_phi_keeps_the_silence_of_a_member_while_others_come_and_go() -> None:
    detector, actions, _ = phi()
    for seconds, members in (0, {3: 1, 7: 1}), (999, {5: 1, 7: 1, 9: 1}):
        actions.members = members.copy
        detector.wake(seconds * SECOND)
    assert [accused[0] for accused in actions.accused] == [7]


def test_phi_waits_longer_with_a_higher_threshold() -> None:
    first = []
    for threshold in (1.0, 4.0, 8.0, 16.0):
        detector, actions, replica = phi(phi_threshold=threshold)
        replica.versions[0] = 1
        now = 0
        while not actions.accused:
            detector.wake(now)
            now += SECOND
        first.append(now)
    assert first == sorted(set(first))


def test_phi_detector_ignores_nodes_that_have_published_nothing() -> None:
    detector, actions, _ = phi()
    for now in range(0, 1000 * SECOND, SECOND):
        detector.wake(now)
    assert actions.accused == []


def test_phi_detector_does_not_count_a_local_stall_as_silence_of_its_peers() -> None:
    detector, actions, replica = phi()
    replica.versions[0] = replica.versions[2] = 1
    detector.wake(0)
    detector.stalled(500 * SECOND)
    detector.wake(501 * SECOND)
    assert actions.accused == []


def test_phi_detector_publishes_a_heartbeat_when_the_node_has_been_idle() -> None:
    detector, _, replica = phi(heartbeat=5 * SECOND)
    replica.publish(((0, 1),), 0)
    versions = []
    for second in range(21):
        if second in (7, 8):
            replica.publish(((0, second),), second * SECOND)
        detector.wake(second * SECOND)
        versions.append(replica.versions[replica.own])
    assert versions == [1] * 5 + [2] * 2 + [3] + [4] * 5 + [5] * 5 + [6] * 3
    assert replica.values.changes(replica.own, 4, 5) == ()


def test_phi_detector_suspects_the_right_node_after_slots_are_renumbered() -> None:
    detector, actions, replica = phi()
    assert isinstance(replica, AgentReplica)
    watched = replica.values.keys[2]
    replica.versions[2] = 1
    detector.wake(0)
    for i in range(10, 30):
        replica.introduce(Identity(f"n{i}", 1, Address("10.0.0.1", 7946)))
    now = SECOND
    while not actions.accused:
        detector.wake(now)
        now += SECOND
    assert {key for key, _ in actions.accused} == {watched}


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        (
            {"detector": "guess"},
            "detector: expected swim, phi, count, none or MODULE:CLASS, found 'guess'",
        ),
        ({"probe_timeout": 0}, "probe_timeout: expected at least 1 ns, found 0"),
        ({"indirect_probes": -1}, "indirect_probes: expected at least 0 nodes, found -1"),
        ({"failures": 0}, "failures: expected at least 1 exchanges, found 0"),
        ({"phi_threshold": 0.0}, "phi_threshold: expected 0.5 to 300, found 0.0"),
        ({"phi_threshold": float("nan")}, "phi_threshold: expected 0.5 to 300, found nan"),
    ],
)
def test_invalid_detection_settings_are_refused(settings: dict[str, object], message: str) -> None:
    with pytest.raises(SettingError, match=message):
        DetectionSettings(**settings)
