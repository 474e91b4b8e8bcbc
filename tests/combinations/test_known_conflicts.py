"""Common combinations of features, held to tighter limits than the campaign."""

from statistics import median_high

import networkx as nx
import pytest

from benchmarks.gossip.alarm_priority import measure_spending, time_alarms_after_jobs
from priomon_core.budget.data_budget import MONTH
from priomon_core.config import SECOND
from priomon_core.congestion.echoes import Echo
from priomon_core.events import Died, Suspected
from priomon_core.tree.links import IDLE_PULSE_PERIODS
from tests.combinations.alerts import AlertStory
from tests.combinations.cases import Case
from tests.combinations.fleets import FleetCase, FleetStory
from tests.combinations.storms import Storm, StormCase
from tests.combinations.story import Story, name_nodes
from tests.support.long_periods import AlarmCluster

DEVICES = range(2, 6)
BUDGET = 10_000_000


def start(seed, size=6, period=1, metered=(), behind_nat=(), **settings):
    """Return an idle cluster, some minutes after its start."""
    settings["topology"] = nx.complete_graph([name_nodes([node]) for node in range(size)])
    settings["network"] = {"latency": "30 ms", "routers": [name_nodes([i]) for i in behind_nat]}
    if metered:
        settings["data"] = {"budget": "10 MB/month", "nodes": name_nodes(metered)}
    cluster = AlarmCluster(size, period, seed, is_idle=True, duration=4000, **settings)
    cluster.driver.on_send = None
    cluster.run(200 + seed * 37 % 130)
    return cluster


def membership(cluster, node):
    return cluster.driver.nodes[node].detection.membership


def take_events(cluster, kind, observers=range(6)):
    slots = [cluster.driver.slots[node] for node in observers]
    events = cluster.driver.take_membership_events()
    return [event for _, slot, event in events if isinstance(event, kind) and slot in slots]


def are_all_alive(cluster):
    return not any(membership(cluster, node).departed for node in cluster.awake())


def time_verdict(cluster, node, observers, most):
    key = cluster.driver.nodes[node].replica.key
    cluster.driver.stop(node)
    return cluster.seconds_until(
        lambda: all(key in membership(cluster, i).departed for i in observers), most
    )


def test_alarms_cast_no_suspicion_on_dormant_devices_and_a_crash_is_still_found():
    cluster = start(1, metered=DEVICES, behind_nat=DEVICES)
    for _ in range(4):
        cluster.raise_alarm(0)
        cluster.run(70)
    assert take_events(cluster, Suspected) == []
    assert time_verdict(cluster, 5, (0, 1), 500) < 400


def test_frequent_alarms_do_not_postpone_the_polls_of_a_device():
    cluster = start(1, size=3, metered=[2])
    device = cluster.driver.nodes[2]
    for _ in range(8):
        cluster.raise_alarm(0)
        cluster.run(40)
        (link,) = device.strategy.links.values()
        assert cluster.driver.now - link.flushed_at < 1.25 * link.interval


def time_return(seed, outage, behind_nat=DEVICES):
    """Return the time until the servers know a device's alarm, and its own view is right."""
    cluster = start(seed, metered=DEVICES, behind_nat=behind_nat)
    cluster.cut_off([2])
    cluster.run(10)
    cluster.raise_alarm(2)
    slots = cluster.driver.slots
    versions = cluster.driver.versions[:, slots[2]]
    alarm = versions[slots[2]]
    cluster.run(outage - 10)
    cluster.heal()
    seconds = cluster.seconds_until(
        lambda: min(versions[slots[:2]]) >= alarm and not membership(cluster, 2).departed, 300
    )
    cluster.run(200)
    deaths = take_events(cluster, Died, observers=(0, 1, 3, 4, 5))
    assert {event.key for event in deaths} <= {cluster.driver.nodes[2].replica.key}
    return seconds


@pytest.mark.parametrize("outage", [120, 30, 900])
@pytest.mark.parametrize("behind_nat", [DEVICES, ()], ids=["nat", "public"])
def test_metered_device_is_back_soon_after_a_dropout(outage, behind_nat):
    assert time_return(1, outage, behind_nat) <= 45


def test_server_that_was_cut_off_kills_no_dormant_device_and_corrects_its_view():
    cluster = start(1, metered=range(3, 6), behind_nat=range(3, 6))
    cluster.cut_off([0])
    cluster.run(500)
    assert len(membership(cluster, 0).departed) > 2
    take_events(cluster, Died)
    cluster.heal()
    assert cluster.seconds_until(lambda: are_all_alive(cluster), 400) < 400
    assert take_events(cluster, Died, observers=(1, 2)) == []


def test_dormant_device_with_an_ample_budget_gets_the_time_between_idle_pulses():
    cluster = start(1, period=60, metered=DEVICES, behind_nat=DEVICES)
    key = cluster.driver.nodes[2].replica.key
    assert membership(cluster, 0).time_to_reach(key) > IDLE_PULSE_PERIODS * 60 * SECOND


def test_dormant_device_outlives_a_false_suspicion():
    cluster = start(1, metered=DEVICES, behind_nat=DEVICES)
    driver = cluster.driver
    for node in DEVICES:
        driver.nodes[0].detection.accuse(driver.nodes[node].replica.key, driver.now, "a mistake")
    driver.flush(0)
    cluster.run(250)
    assert take_events(cluster, Died) == []
    assert membership(cluster, 0).suspect_count == 0


def test_dormant_device_outlives_the_loss_of_its_refutation():
    cluster = start(1, size=3, metered=[2], behind_nat=[2])
    driver, refutations = cluster.driver, []

    def lose_first_refutation(node, message, now):
        if node == 2 and message.claims:
            refutations.append(message)
            if len(refutations) == 1:
                cluster.cut_off([2])
                driver.clock.call_at(now + 1, lambda _: cluster.heal())

    driver.on_send = lose_first_refutation
    driver.nodes[0].detection.accuse(driver.nodes[2].replica.key, driver.now, "a mistake")
    driver.flush(0)
    cluster.run(250)
    assert refutations and take_events(cluster, Died, observers=(0, 1)) == []


@pytest.mark.parametrize("has_crashed", [False, True])
def test_verdict_on_a_metered_device_is_checked_if_its_suspicion_went_unheard(has_crashed):
    cluster = start(1, size=4, metered=[3])
    driver = cluster.driver
    if has_crashed:
        driver.stop(3)
    driver.links.cut(0, frozenset([0]), frozenset([3]))
    driver.nodes[0].detection.condemn(driver.nodes[3].replica.key, driver.now, "a lone accuser")
    cluster.run(10)
    assert len(take_events(cluster, Died, observers=(1, 2))) == 2 * has_crashed


def time_verdict_beside_stalls(seed):
    stalling, crashing, *healthy = [(seed + step) % 5 for step in range(5)]
    fault = {"kind": "starve", "at": 150, "blocked": 8, "running": 1}
    cluster = start(seed, size=5, faults=[fault | {"nodes": name_nodes([stalling])}])
    return time_verdict(cluster, crashing, healthy, 150)


def test_stalling_node_does_not_hold_up_the_verdict_on_another():
    assert median_high(map(time_verdict_beside_stalls, range(7))) <= 30


def test_echoes_that_waited_during_a_stall_get_no_answer_even_if_the_timer_fires_first():
    node, peer = AlarmCluster(2, 1, 1, is_idle=True).driver.nodes

    def answers(now):
        node.outbox.clear()
        node.receive(Echo(peer.replica.key, 1, False, 0, ()), 1, now)
        return any(isinstance(message, Echo) for _, message in node.outbox)

    resumed_at = node.deadline + 8 * SECOND
    assert not answers(resumed_at)
    node.wake(resumed_at)
    assert not answers(resumed_at + SECOND // 100)
    assert answers(resumed_at + SECOND // 10)


def measure_spending_beside_deaf_peer(seed):
    cluster = start(seed, size=4, metered=[1])
    cluster.deafen(2)
    cluster.run(1000)
    before = cluster.driver.traffic.budget_spent(1)
    cluster.run(1500)
    return (cluster.driver.traffic.budget_spent(1) - before) / (BUDGET * 1500 * SECOND / MONTH)


def test_peer_that_receives_nothing_does_not_use_up_a_budget():
    assert measure_spending_beside_deaf_peer(1) <= 1.5


@pytest.mark.parametrize("seed", range(3))
def test_nat_mappings_stay_open_at_a_long_period(seed):
    detection = {"detector": "swim", "suspicion_unit": 3}
    cluster = start(seed, period=60, behind_nat=DEVICES, detection=detection)
    for _ in range(8):
        assert cluster.time_alarm(0) <= 10
        cluster.run(97)
    assert take_events(cluster, Died) == []


def test_servers_do_not_wait_for_metered_devices_to_confirm_a_suspicion():
    cluster = start(1, metered=range(3, 6))
    key = cluster.driver.nodes[2].replica.key
    time_verdict(cluster, 2, (0, 1), 60)
    suspicion = membership(cluster, 0).peer_state(key).suspicion
    assert suspicion.deadline - suspicion.began == suspicion.min_timeout


def test_first_alarm_of_a_device_leaves_at_once_after_its_cpu_has_flapped():
    delays = time_alarms_after_jobs(seed=1, jobs=55)
    assert len(delays) == 3 and max(delays) <= 2


@pytest.mark.verify
def test_devices_with_dropouts_keep_their_budget():
    assert median_high(measure_spending(seed=2, has_nat=True)) <= 1


def test_follow_ups_leave_tokens_to_alarms_beside_a_critical_metric():
    metrics = {"memory": {"alarm": 80}, "storage": {"priority": "critical", "silence": "1 h"}}
    cluster = start(1, size=2, period=10, metered=[1], metrics=metrics)
    driver = cluster.driver
    server, device = driver.slots
    for _ in range(20):
        for memory in (95, 85, 95, 85, 50, 60, 50, 60):  # two crossings with three follow-ups each
            driver.workload.spikes_of(0).set_value(1, memory, driver.now)
            driver.nodes[0].sample(driver.workload.sample(0, driver.now), driver.now)
            driver.flush(0)
            cluster.run(0.25)
            known = driver.versions[device, server]
            assert known >= driver.publications.last_crossing(
                server, driver.versions[server, server]
            )


@pytest.mark.parametrize("period", [1, 10])
@pytest.mark.parametrize("fault", ["crash", "leave"])
def test_metered_node_backs_off_while_its_only_hub_is_down(fault, period):
    star = nx.star_graph([name_nodes([node]) for node in range(6)])
    data = {"budget": "10 MB/month", "nodes": name_nodes([4, 5])}
    faults = [{"kind": fault, "at": 300, "nodes": name_nodes([0]), "back_after": 2000}]
    settings = {"topology": star, "data": data, "faults": faults, "duration": 4000}
    cluster = AlarmCluster(6, period, rounds=300 // period, is_idle=True, **settings)
    driver = cluster.driver
    driver.on_send = None
    for _ in range(2):  # the first eight send intervals count by themselves
        before = driver.traffic.budget_spent(4)
        cluster.run(1000)
        assert driver.traffic.budget_spent(4) - before <= 2 * BUDGET * 1000 * SECOND / MONTH
    device = driver.nodes[4]
    limit = 2 * device.replica.pace(device.replica.key) // SECOND
    assert cluster.seconds_until(lambda: device.strategy._core_parent() == 0, limit) < limit


def test_node_behind_nat_learns_of_a_death_that_it_has_missed_in_a_partition():
    case = Case("partition", "device", "complete", 10, False, True, True, True, False)
    assert [str(outcome) for outcome in Story(case, 1).run() if outcome.is_broken] == []


@pytest.mark.parametrize(
    ("case", "seed"),
    [
        # All must learn of a crash that happened during an outage of their hub.
        (Case("deaf", "server", "hub", 10, False, True, False, False, True), 31),
        (Case("deaf", "server", "hub", 10, False, True, False, False, True), 44),
        (Case("deaf", "server", "hub", 60, False, True, False, False, True), 5),
        (Case("deaf", "server", "star", 60, True, True, True, False, False, 20), 17700),
        (Case("pause", "server", "hub", 10, False, False, False, False, False, 3), 16900),
        (Case("restart", "server", "star", 10, True, True, True, False, False, 20), 1),
        (Case("restart", "server", "star", 10, True, True, True, False, True, 3), 11600),
        (Case("restart", "server", "hub", 10, True, True, False, False, True), 26902),
        (Case("restart", "server", "hub", 60, False, True, False, False, False), 22702),
        (Case("leave", "server", "hub", 60, False, True, False, False, False, 20), 20500),
        (Case("leave", "server", "star", 60, True, True, False, False, False, 3), 24602),
        # The neighbours have only a question, and reach the dead node through a relay.
        (Case("mute", "device", "chain", 1, False, False, True, False, False), 52),
        (Case("mute", "device", "chain", 1, False, False, True, False, False, 3), 71),
        # A question must reach a running node that the asker does not talk to.
        (Case("deaf", "device", "chain", 60, False, True, False, True, False, 20), 51),
        (Case("partition", "server", "ring", 60, True, False, True, True, False, 20), 42),
        (Case("partition", "server", "ring", 60, True, False, True, True, False, 20), 46),
    ],
    ids=str,
)
def test_views_become_right_after_an_outage(case, seed):
    outcomes = {outcome.promise: outcome for outcome in Story(case, seed).run()}
    assert not outcomes["deaths"].is_broken and not outcomes["views"].is_broken


def test_alarm_that_a_silent_parent_has_missed_reaches_it_when_it_answers_again():
    case = Case("degrade", "device", "star", 60, False, True, True, False, False, 20)
    outcomes = {outcome.promise: outcome for outcome in Story(case, 42).run()}
    assert not outcomes["return"].is_broken


@pytest.mark.parametrize("seed", [8102, 8107])
def test_metered_leaf_learns_of_a_death_that_its_parent_has_stopped_spreading(seed):
    case = FleetCase("site", "site", "stall", "tight", "ample", 1, 0, True)
    assert [str(outcome) for outcome in FleetStory(case, seed).run() if outcome.is_broken] == []


@pytest.mark.parametrize("seed", [8101, 8102])
def test_saving_node_finds_the_second_hub_and_survives_the_first(seed):
    case = Case("partition", "device", "hubs", 60, True, True, False, False, False)
    assert [str(outcome) for outcome in Story(case, seed).run() if outcome.is_broken] == []


@pytest.mark.verify
def test_device_that_keeps_sending_alarms_leaves_its_dead_parent():
    case = StormCase("crash", "all", 10, True, False, True)
    assert [str(outcome) for outcome in Storm(case, 52).run() if outcome.is_broken] == []


@pytest.mark.verify
def test_saving_node_takes_no_stalling_hub_for_a_firewall():
    case = Case("starve", "server", "star", 60, True, True, False, True, False)
    assert [str(outcome) for outcome in Story(case, 52).run() if outcome.is_broken] == []


@pytest.mark.verify
def test_unanswered_repairs_do_not_postpone_the_probe_of_a_silent_device():
    case = Case("leave", "server", "star", 1, True, True, False, False, True, 20)
    assert [str(outcome) for outcome in Story(case, 53).run() if outcome.is_broken] == []


@pytest.mark.verify
def test_parent_tells_its_dormant_child_of_a_suspicion_that_only_others_trust():
    case = Case("degrade", "server", "hubs", 1, True, True, True, False, False)
    assert [str(outcome) for outcome in Story(case, 53).run() if outcome.is_broken] == []


@pytest.mark.verify
def test_metered_leaf_stops_waiting_for_a_verdict_that_its_parent_cannot_give():
    case = Case("partition", "device", "star", 60, True, False, True, False, True, 3)
    views = next(outcome for outcome in Story(case, 52).run() if outcome.promise == "views")
    assert views.value < views.limit / 2


@pytest.mark.verify
def test_restarted_gateway_passes_a_verdict_on_although_it_has_lacked_a_majority():
    case = FleetCase("levels", "site", "restart", "tight", "free", 10, 3, False)
    assert [str(outcome) for outcome in FleetStory(case, 9701).run() if outcome.is_broken] == []


@pytest.mark.verify
def test_leaf_back_from_an_outage_reports_no_machine_that_a_new_firewall_hides():
    case = Case("degrade", "device", "vlans", 1, True, True, False, False, True, 20)
    assert [str(each) for each in AlertStory(case, 9703).run() if each.is_broken] == []
