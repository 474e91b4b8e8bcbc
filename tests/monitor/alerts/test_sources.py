"""Tests the alerts about subjects that an `AlertSource` reports."""

import pytest

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.errors import SettingError
from priomon_monitor.alerts import views
from priomon_monitor.alerts.delivery.message import compose_message
from priomon_monitor.alerts.delivery.providers.web import _labels
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Unknown
from priomon_monitor.alerts.silences import Silence, start_silence
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_node.settings.rules import read_rule
from tests.monitor.alerts.site import NAMES, Site, raw_value
from tests.support.programs import (
    FakeChannel,
)

RULE = "heartbeat_failed"  # any rule of a source that fires at once will do
JOB = Subject.of_cluster("heartbeat", "job")
ARRAY = Subject.part("n1", "array", "md0")
BROKEN, FIXED = "job is broken", "Resolved: job is recovered"


class FakeSource:
    """Reports `states`: for each subject a severity, "ok", or None if the state is unknown."""

    rules = (RULE,)

    def __init__(self, states):
        self.states = states

    def candidates(self, view):
        return [Incident(RULE, subject) for subject in self.states]

    def observe(self, incident, view):
        name, state = incident.subject.name, self.states.get(incident.subject, "deleted")
        if state in ("warning", "critical"):
            return Holds(Statement(name, "is broken"), state)
        if state is None:
            return Unknown("no data")
        reason = Reason.RECOVERED if state == "ok" else Reason.DELETED
        return Clear(reason, Statement(name, f"is {reason}"))

    def subjects(self):
        return self.states


class SourceSite(Site):
    """All agents see `states`, except for those in `own_states`."""

    def __init__(self):
        super().__init__()
        self.states = {JOB: "ok", ARRAY: "ok"}
        self.own_states = {}
        self.sources = {}

    def prepare(self, host):
        self.sources[host.name] = FakeSource(self.own_states.get(host.name, self.states))
        host.evaluator.add_source(self.sources[host.name])


@pytest.fixture
def site():
    with SourceSite() as site:
        site.start(*NAMES)
        site.wait(12)
        yield site


def titles_about(site, name):
    parts = site.channel.alerts
    return [part["title"] for part in parts if part["subject"]["name"] == name]


@pytest.mark.verify
def test_cluster_wide_alert_is_sent_once_and_resolved_once_across_restarts(site):
    site.states[JOB] = "critical"
    site.wait(8)
    assert site.titles == [BROKEN]
    site.power_cycle()
    site.states[JOB] = None  # missing data is not recovery
    site.wait(100)
    assert site.titles == [BROKEN]
    site.states[JOB] = "ok"
    site.wait(75)
    assert site.titles == [BROKEN, FIXED]


@pytest.mark.verify
def test_long_suspend_does_not_extend_the_resolve_delay_of_a_flapping_alert(site):
    for clear_seconds in (75, 135, 20):  # the third resolution is due after 240 s
        site.states[JOB] = "critical"
        site.wait(8)
        site.states[JOB] = "ok"
        site.wait(clear_seconds)
    assert site.titles == [BROKEN, FIXED, BROKEN, FIXED, BROKEN]
    site.loop.now += 2 * 3600
    site.states[JOB] = None  # the data from before the suspend is out of date
    site.wait(30)
    site.states[JOB] = "ok"
    site.wait(90)
    assert site.titles[5:] == [FIXED]


def test_cluster_wide_alert_names_no_machine_in_messages_and_notices(site):
    site.states[JOB] = "critical"
    site.wait(8)
    [part] = site.channel.last_alerts
    assert (part["node"], part["subject"]) == ("", {"kind": "heartbeat", "name": "job"})
    assert compose_message([part], "c", "n0", "http://n0")["url"] == "http://n0/#check=job"
    labels = {"alertname": RULE, "severity": "critical", "cluster": "c", "subject": "job"}
    assert _labels(part, "c") == labels
    [notice] = site["n2"].evaluator.notices()
    assert (notice["node"], notice["text"]) == ("", "job is broken.")


def test_rising_severity_is_sent_again_but_falling_severity_is_not(site):
    for severity in ("warning", "critical", "warning"):
        site.states[ARRAY] = severity
        site.wait(8)
    assert site.titles == ["md0 on n1 is broken"] * 2
    assert [message["severity"] for message in site.channel.messages] == ["warning", "critical"]


def test_briefly_isolated_agent_does_not_report_its_own_view(site):
    site.isolate("n2")
    site.sources["n2"].states = {JOB: "critical"}
    site.wait(40)
    site.isolate()
    site.until(lambda: site["n2"].evaluator.freshness.isolated_since is None, 30)
    site.wait(8)  # the agent is back, and still catching up
    site.sources["n2"].states = site.states
    site.wait(10)
    assert titles_about(site, "job") == []


def test_old_data_right_after_a_restart_is_not_reported(site):
    site.crash("n2")
    site.own_states["n2"] = {JOB: "critical"}
    site.start("n2")
    site.wait(8)
    assert not site["n2"].evaluator.alerts


def test_new_agent_does_not_resolve_an_alert_whose_subject_it_has_not_received_yet(site):
    site.states[JOB] = "critical"
    site.wait(8)
    site.own_states["n3"] = {}
    site.start("n3")
    site.wait(20)
    assert site["n3"].evaluator.verdicts[Incident(RULE, JOB).key] is None
    del site.states[JOB]
    site.wait(75)
    assert site.titles == [BROKEN, "Resolved: job is deleted"]


def test_alert_about_a_component_stays_open_while_its_machine_is_dead(site):
    site.states[ARRAY] = "critical"
    site.wait(8)
    site.crash("n1")
    site.wait(20)
    site.states[ARRAY] = "ok"
    site.wait(5)
    assert site["n0"].evaluator.alerts[Incident(RULE, ARRAY).key].state == "firing"


def test_rule_can_be_switched_off_for_some_subjects(site):
    site.states |= {JOB: "critical", ARRAY: "critical"}
    site.wait(8)
    site.reload(alerts={RULE: {"subjects": "j*", "severity": "off"}})
    site.wait(75)
    assert site.titles[1:] == [f"Resolved: job is no longer monitored by the rule {RULE}"]


@pytest.mark.parametrize(
    ("nodes", "subject", "sent"), [("job", "", "md0 on n1 is broken"), ("n1", "md0", BROKEN)]
)
def test_subject_is_silenced_by_name(site, nodes, subject, sent):
    agent = site.agents["n0"]
    silence = Silence(nodes, 600, "", subject)
    assert views.find_typo(agent, site["n0"].evaluator, silence) is None
    start_silence(agent.node, Silence(nodes, 600, "", subject), agent.now_ns())
    site.wait(2)
    site.states |= {JOB: "critical", ARRAY: "critical"}
    site.wait(8)
    assert [part["title"] for part in site.channel.last_alerts] == [sent]


def test_failing_source_leaves_other_alerts_working(site):
    failures = []
    for name in NAMES:
        site.agents[name].on_error = lambda part, error: failures.append(part)
        site.sources[name].states = None
    site.set_memory(99)
    site.wait(15)
    assert site.titles == ["memory on n1 is 99% full"]
    assert set(failures) == {"alerts of FakeSource"}
    texts = [notice["text"] for notice in site["n0"].evaluator.notices()]
    assert f"Some alerts cannot be evaluated ({RULE}); see the log." in texts


def test_rule_for_cluster_subjects_refuses_nodes():
    with pytest.raises(SettingError, match="use `subjects`"):
        read_rule(RULE, raw_value({"nodes": "db-*"}))


def test_custom_rule_may_have_the_name_of_a_source_rule():
    rule = read_rule(RULE, raw_value({"metric": "queue", "above": "1", "nodes": "db-*"}))
    assert (rule.has_source, rule.severity) == (False, "warning")


def test_repeats_to_alertmanager_do_not_escalate_a_silenced_alert(site):
    site.channels[:] = [manager := FakeChannel(kind="alertmanager")]
    site.power_cycle()
    site.states[ARRAY] = "warning"
    site.wait(25)
    agent = site.agents["n0"]
    start_silence(agent.node, Silence("n1", 600, ""), agent.now_ns())
    site.wait(2)
    site.states[ARRAY] = "critical"
    site.wait(70)
    assert [message["severity"] for message in manager.messages] == ["warning", "warning"]
