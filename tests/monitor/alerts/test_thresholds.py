"""Tests that the alerts of whole agents follow the samples, whatever the filter publishes."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

from priomon_core.config import SECOND
from priomon_core.errors import FieldError
from priomon_core.metrics import BATTERY, CPU, MEMORY, NETWORK, SWAP, TEMPERATURE
from priomon_core.shared.status import ASSESSMENT_TOPIC, StatusItem
from priomon_monitor.alerts.commands.alerts import alerts
from priomon_monitor.alerts.evaluation.assessments import Assessment, State, hash_condition
from priomon_monitor.alerts.evaluation.limits import find_limits
from priomon_monitor.alerts.evaluation.watch import Watch
from priomon_monitor.alerts.shared_store import parse_rule
from priomon_node.settings.rules import Rule
from tests.monitor.alerts.site import Site
from tests.support.threshold_traces import MACHINES, Case, compare, generate, play

FIRING, RESOLVED = "memory on n1 is 96% full", "Resolved: memory on n1 is no longer full"
RAISED = "Resolved: memory on n1 is within the new threshold of the rule memory_full"


@pytest.fixture
def site():
    """Yield two agents that publish memory only when it has moved by 10 points."""
    with Site() as site:
        site.start("n0", "n1", metrics={"memory": {"bound": 10, "priority": "low"}})
        site.wait(15)
        yield site


def use_memory(site, *phases):
    for percent, seconds in phases:
        site.set_memory(percent)
        site.wait(seconds)


def title_on(site, name):
    return site[name].evaluator.alerts["memory_full n1"].title


def run_command(site, *words):
    site.direct_commands_to("n0")
    result = CliRunner().invoke(alerts, words, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.output


@pytest.mark.verify
@pytest.mark.parametrize(("first", "period"), [(12, 60), (15, 10), (0, 1), (3, 1), (6, 1), (9, 1)])
def test_random_traces_raise_the_alerts_of_the_reference(first, period):
    outcomes = compare({seed: generate(seed) for seed in range(first, first + MACHINES)}, period)
    assert any(outcome.delays for outcome in outcomes)
    for outcome in outcomes:
        assert (outcome.false, outcome.missed, outcome.wrong) == ([], [], [])


@pytest.mark.parametrize(
    ("metric", "usual", "threshold", "spike"), [(CPU, 86.5, 90, 97), (NETWORK, 60e6, 100e6, 130e6)]
)
def test_one_spike_does_not_fire_a_rule_that_waits(metric, usual, threshold, spike):
    rule = {"metric": metric.name, "above": threshold, "for": 90}
    values = [usual] * 20 + [spike] * 3 + [usual]
    _, notifications = play({"db": Case(rule, {"bound": metric.bound}, values)})
    assert notifications == {"db": []}


def test_bursts_count_towards_an_average_only_while_they_last():
    rule = {"metric": "network", "above": 100e6, "for": 60, "average": True}
    values = [1e6] * 3 + ([125e6] * 3 + [70e6] * 27) * 2
    _, notifications = play({"db": Case(rule, {"bound": 2}, values)})
    assert notifications == {"db": []}


def test_wide_bound_neither_raises_nor_hides_an_alert(site):
    use_memory(site, (96, 2), (89, 20), (40, 5), (90, 5))
    assert site.titles == []
    use_memory(site, (96, 10))
    assert site.titles == [FIRING]


def test_new_rule_does_not_fire_on_a_published_spike(site):
    use_memory(site, (80, 2), (72, 2))
    site.latency = lambda source, target: 0.4
    run_command(site, "rule", "tight", "--metric", "memory", "--above", "75")
    site.wait(20)
    assert not any(host.evaluator.alerts for host in site.running)


@pytest.mark.verify
def test_listing_and_alert_show_the_value_at_which_it_resolves(site):
    assert "or above, for 5 s; resolves at 85%" in run_command(site, "rules")
    use_memory(site, (96, 10), (86, 80))
    assert "reached 96%, now 86%. The threshold is 95%. It resolves at 85%." in run_command(
        site, "list"
    )
    assert site.titles == [FIRING]
    assert "resolves at 90%" in run_command(site, "rule", "memory_full", "--resolve-at", "90")
    site.wait(80)
    assert site.titles == [FIRING, RESOLVED]
    assert "It resolves" not in run_command(site, "list")


@pytest.mark.verify
@pytest.mark.parametrize("end", ["stop", "crash"])
def test_alert_within_its_margin_survives_silence_and_a_restart(site, end):
    use_memory(site, (96, 10), (86, 5))
    getattr(site, end)("n1")
    site.wait(200)
    site.start("n1")
    site.wait(90)
    assert [it["state"] for it in site.channel.alerts if it["rule"] == "memory_full"] == ["firing"]
    assert site["n0"].evaluator.holds("memory_full n1")
    reached = {"stop": 96, "crash": 95}[end]  # a crash can lose the value, but not the threshold
    assert title_on(site, "n0") == f"memory on n1 reached {reached}%, now 86%"


def test_alert_within_its_margin_quotes_its_peak_and_the_current_value(site):
    use_memory(site, (99, 5), (96, 5), (90, 32))
    assert title_on(site, "n0") == "memory on n1 reached 99%, now 90%"


@pytest.mark.verify
@pytest.mark.parametrize("is_off", [False, True])
@pytest.mark.parametrize(("above", "titles"), [(98, [RAISED]), (96, []), (90, [])])
def test_alert_of_an_edited_rule_needs_the_new_threshold(site, above, titles, is_off):
    use_memory(site, (96.5, 10), (89, 5))
    if is_off:
        site.stop("n1")
    run_command(site, "rule", "memory_full", "--above", str(above))
    if is_off:
        site.start("n1")
    site.wait(90)
    assert site.titles[1:] == titles


@pytest.mark.verify
def test_alert_of_a_shared_rule_keeps_its_margin_across_a_restart(site):
    run_command(site, "rule", "memory_full", "--above", "70")
    use_memory(site, (72, 10), (65, 5))
    site.stop("n1")
    site.start("n1")
    site.wait(90)
    assert title_on(site, "n0") == "memory on n1 reached 72%, now 65%"
    assert len(site.titles) == 1


def test_alert_of_a_file_system_needs_the_new_threshold_too(site):
    site.set_disks(srv=95.5)
    site.wait(8)
    run_command(site, "rule", "disk_full", "--above", "95.2")
    site.wait(3)
    assert site["n0"].evaluator.holds("disk_full:filesystem:/srv n1")
    run_command(site, "rule", "disk_full", "--above", "96")
    site.wait(3)
    assert not any(host.evaluator.holds("disk_full:filesystem:/srv n1") for host in site.running)
    site.wait(70)
    assert site.titles[-1].endswith("/srv on n1 is within the new threshold of the rule disk_full")


def test_alert_that_a_raised_alarm_ends_says_so():
    with Site() as site:
        site.settings["alerts"] = {"alarm": {"for": "5s"}}
        site.start("n1", metrics={"memory": {"alarm": 30}})
        site.wait(20)
        site["n1"].reload(metrics={"memory": {"alarm": 60}})
        site.wait(80)
    assert site.channel.last_alerts[0]["text"].startswith(
        "Resolved: memory on n1 is within the new threshold of the rule memory_alarm. "
        "The threshold is now 60%."
    )


@pytest.mark.parametrize(("sample", "state"), [(92, "clear"), (96, "firing")])
def test_raised_threshold_grants_its_margin_only_if_it_was_reached(sample, state):
    old, new = (
        Watch(Rule("busy", wait=0, metric="cpu", above=it), (CPU,), SECOND, 0) for it in (90, 95)
    )
    old.add((sample,), True, 0)
    new.continue_from(old)
    new.add((92,), True, SECOND)
    assert new.state == state


@pytest.mark.parametrize(("gap", "state"), [(170, "firing"), (190, "pending")])
def test_wait_starts_again_after_a_long_gap_in_the_samples(gap, state):
    watch = Watch(Rule("busy", wait=60, metric="cpu", above=90), (CPU,), SECOND, 0)
    watch.add((95,), False, 0)
    watch.add((95,), False, gap * SECOND)
    assert watch.state == state


@pytest.mark.parametrize(
    "change",
    [
        {"wait": 600},
        {"above": 91},
        {"below": 5},
        {"resolve_at": 70},
        {"average": True},
        {"metric": "gpu"},
    ],
)
def test_assessment_does_not_apply_to_a_rule_with_another_condition(change):
    rule = Rule("busy", wait=60, metric="cpu", above=90)
    assessment = Assessment(hash_condition(rule), 1, 1, State.FIRING, 95)
    assert assessment.applies_to(replace(rule, severity="critical"), 1)
    assert not assessment.applies_to(replace(rule, **change), 1)


def test_rule_with_a_margin_of_a_factor_of_two_suggests_resolve_at(site):
    words = "rule", "uplink", "--metric", "network", "--above", "100000000"
    output = run_command(site, *words)
    assert "resolves only at 50 MB/s" in output
    assert "--resolve-at 90000000" in output
    assert "resolves only" not in run_command(site, *words, "--resolve-at", "90000000")
    assert "resolves only" not in run_command(
        site, "rule", "busy", "--metric", "cpu", "--above", "9"
    )


def test_many_rules_do_not_displace_the_file_systems():
    rules = {f"rule_{it}": {"metric": "memory", "above": 99} for it in range(60)}
    with Site() as site:
        site["n1"].hardware.set_disks({f"/mnt/{number}": 10 for number in range(10)} | {"/": 10})
        site.start("n1", alerts=rules)
        site.wait(3)
        [node] = site["n1"].expect("GET", "/v1/nodes")["nodes"]
    assert (len(node["filesystems"]), node["status_dropped"]) == (11, 0)


def test_wait_continues_when_the_bound_changes(site):
    run_command(site, "rule", "memory_full", "--for", "40s")
    use_memory(site, (96, 30))
    site["n1"].reload(metrics={"memory": {"bound": 1}})
    site.wait(18)
    assert site.titles == [FIRING]


def test_assessment_left_behind_by_the_monitor_is_ignored(site):
    site.stop("n1")
    site.features = ()
    site.start("n1")
    use_memory(site, (96, 30))
    assert site.titles == [FIRING]


@pytest.mark.parametrize("result", ['"firing",null,0', '"firing",NaN,0', '"later",1,0', '"clear"'])
def test_unreadable_assessment_is_ignored(site, result):
    agent = site["n1"].agent
    status = agent.node.stores.status
    text = status.read_text("n1", ASSESSMENT_TOPIC, "memory_full").replace('"clear",null,0', result)
    agent.after_sampling = lambda *_: None
    status.publish(ASSESSMENT_TOPIC, {"memory_full": StatusItem(text)}, agent.now_ns())
    use_memory(site, (96, 15))
    assert site.titles == [FIRING]


def test_rule_that_only_another_agent_has_is_judged_from_published_values(site):
    site["n0"].reload(alerts={"memory_full": {"above": 70, "for": "20s"}})
    use_memory(site, (75, 2), (64, 30))
    assert site.titles == []
    use_memory(site, (75, 30))
    assert site.titles == ["memory on n1 is 75% full"]


def test_assessment_is_rarely_published_while_a_value_hovers(site):
    def count_changes(*percents):
        status, texts = site["n1"].agent.node.stores.status, set()
        for percent in percents * 15:
            use_memory(site, (percent, 1))
            texts.add(status.read_text("n1", ASSESSMENT_TOPIC, "memory_full"))
        return len(texts) - 1

    assert count_changes(20, 90) == 0
    assert 0 < count_changes(94, 96) <= 12  # at most two in 5 s


@pytest.mark.parametrize(("memory", "state"), [(79.9, "clear"), (80, "firing")])
def test_default_swap_alarm_also_needs_a_sample_of_full_memory(memory, state):
    watch = Watch(Rule("swap_alarm", metric="swap"), (MEMORY, SWAP), SECOND, 0)
    watch.add((memory, 97), False, 0)
    assert watch.state == state


def test_small_change_of_a_file_system_across_its_threshold_counts(site):
    site.set_disks(srv=94.96)
    site.wait(15)
    assert site.titles == []
    site.set_disks(srv=95.1)
    site.wait(15)
    assert site.titles == ["/srv on n1 is 95.1% full"]


def test_alert_of_a_resumed_machine_does_not_blame_its_firewall(site):
    site.isolate("n1")
    site["n1"].suspend()
    site.wait(60)
    site.latency = lambda source, target: 0.8  # so that an evaluation precedes the refutation
    site.isolate()
    site["n1"].resume()
    site.wait(30)
    output = run_command(site, "list")
    assert "ago: n1 is down" in output
    assert "firewall" not in output


@pytest.mark.parametrize(
    ("metric", "keys", "ends"),
    [
        (CPU, {"above": 90, "below": 10}, [85, 15]),
        (CPU, {"above": 3}, [0]),
        (BATTERY, {"below": 98}, [100]),
        (TEMPERATURE, {"above": 3}, [-2]),
        (NETWORK, {"above": 100e6}, [50e6]),
        (NETWORK, {"below": 0}, [20e3]),
    ],
)
def test_alert_ends_one_bound_from_its_threshold_at_a_possible_value(metric, keys, ends):
    limits = find_limits(Rule("tested", metric=metric.name, **keys), metric)
    assert [limit.resolve_at for limit in limits] == ends


@pytest.mark.parametrize(
    "keys", [{"above": 40}, {"below": 60}, {"above": 90, "below": 9}, {"above": 90, "within": "1h"}]
)
def test_resolve_at_that_cannot_take_effect_is_refused(keys):
    with pytest.raises(FieldError) as caught:
        parse_rule({"rule": "busy", "metric": "cpu", "resolve_at": 50} | keys)
    assert caught.value.field == "resolve_at"


@pytest.mark.verify
def test_original_that_gets_its_name_back_is_not_reported_as_removed(site):
    site.start("clone", name="n1")
    site.wait(60)
    site.crash("clone")
    site.wait(150)
    assert "Resolved: n1@10.0.0.2:7946 is called n1 again" in site.titles
    assert not any("removed" in title for title in site.titles)


@pytest.mark.verify
@pytest.mark.parametrize("period", [60, 10])
def test_brief_relapses_between_rounds_keep_an_alert_open(period):
    values = [10] * 45 + ([95] * 2 + [10] * 45) * 7
    case = Case({"metric": "cpu", "above": 80, "for": 0}, {"bound": 5}, values)
    _, notifications = play(dict.fromkeys(("n0", "n1", "n2"), case), period)
    for each in notifications.values():
        assert [alert["state"] for _, alert in each] == ["firing", "resolved"]
        assert each[-1][0] > len(values)
