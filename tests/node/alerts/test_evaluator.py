"""Alerts from end to end: what becomes known of machines goes in, alerts and notices come out."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.cluster.incidents import CUT_OFF
from priomon_core.cluster.members import RETURN_TIMEOUT_SECONDS, Member
from priomon_core.compat.notes import Note, note_error
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.description import format_description
from priomon_core.detection import FailureDetection
from priomon_core.errors import SettingError
from priomon_core.identity import Address, Identity, origin_key
from priomon_core.messages import Claim, State
from priomon_core.metrics import ABSENT, BUILT_IN, GPU, STORAGE, SWAP, Metric
from priomon_core.repair import Scuttlebutt
from priomon_node.alerts.conditions import Conditions
from priomon_node.alerts.evaluator import AlertEvaluator
from priomon_node.alerts.forecasts import SeriesReader, Trend
from priomon_node.machines import Machine, Reading, build_overview
from priomon_node.network.errors import UNREADABLE
from priomon_node.settings.rules import BUILT_IN_RULES as RULES
from priomon_node.settings.rules import Rule, group_rules
from tests.support.virtual_cluster import VirtualLoop

NOON = 1_800_000_000  # Unix seconds
QUEUE = Metric("queue", "jobs", 5.0, alarm=100.0)
METRICS = (*BUILT_IN, QUEUE)


class Story:
    """An agent that hears of others, and its alerts."""

    def __init__(
        self,
        agent: Any,
        rules: Sequence[Rule] = RULES,
        past: SeriesReader | None = None,
        ask: Any = None,
    ) -> None:
        self.agent = agent
        gossip, detection = GossipSettings(), DetectionSettings()
        agent.detection = FailureDetection(
            agent.replica,
            Scuttlebutt(agent.replica, gossip),
            agent.replica,
            gossip,
            detection,
            Random(1),
        )
        self.alerts = AlertEvaluator(agent, rules, self.report, past, ask)
        self.reports: list[tuple[str, str]] = []

    def report(self, kind: str, **fields: str) -> None:
        self.reports.append((kind, f"{fields['rule']} {fields['name']}"))

    def hear(self, *names: str, **values: float | None) -> None:
        """Nodes publish values, or None for what they cannot measure any more."""
        metrics = [metric.name for metric in self.agent.metrics]
        changes = [
            (
                metrics.index(of),
                ABSENT + 5 if value is None else METRICS[metrics.index(of)].level(value),
            )
            for of, value in values.items()
        ]
        for name in names:
            slot = self.agent.replica.values.find(self.key(name))
            version = 1 if slot is None else int(self.agent.replica.versions[slot]) + 1
            self.agent.hear(
                Identity(name, 1, Address("10.0.0.2", 1 + sum(name.encode()))), version, changes
            )

    def key(self, name: str) -> int:
        return origin_key(name, 1)

    def crash(self, *names: str) -> None:
        for name in names:
            self.agent.detection.condemn(self.key(name), self.agent.now, "it burned")

    def say(self, state: State, *names: str) -> None:
        """Nodes say of themselves that they are alive or leave."""
        for name in names:
            belief = self.agent.detection.membership.peer_state(self.key(name))
            self.agent.detection.membership.hear(
                Claim(self.key(name), state, 1 + (belief.incarnation if belief else 0)),
                self.agent.now,
            )

    def wait(self, minutes: float) -> None:
        """Let time pass, with an evaluation every two seconds."""
        for _ in range(round(30 * minutes)):
            self.agent.now += 2 * SECOND
            self.agent.last_heard = self.agent.now
            self.alerts.evaluate()

    def state(self, incident: str) -> str:
        alert = self.alerts.alerts.get(incident)
        return "inactive" if alert is None else alert.state

    def told(self) -> list[str]:
        return [notice["text"] for notice in self.alerts.notices()]


New = Callable[..., Any]


@pytest.fixture
def story(still_agent: New) -> Story:
    return Story(still_agent(METRICS))


@pytest.mark.parametrize(
    ("past", "state"),
    [
        ([(96, 4)], "pending"),
        ([(96, 6)], "firing"),
        ([(96, 4), (90, 1), (96, 4)], "pending"),
        ([(96, 6), (94.5, 30)], "firing"),  # within a bound of the limit
        ([(96, 6), (90, 1)], "resolved"),
        ([(96, 6), (90, 1), (96, 4)], "pending"),
        ([(96, 6), (90, 61)], "inactive"),
        ([(94.5, 30)], "inactive"),
    ],
)
def test_an_alert_needs_its_time_and_does_not_flap(
    story: Story, past: Sequence[tuple[float, float]], state: str
) -> None:
    for storage, minutes in past:
        story.hear("db-1", storage=storage)
        story.wait(minutes)
    assert story.state("disk_full db-1") == state


def test_what_held_before_an_agent_rested_needs_its_time_again(story: Story) -> None:
    story.hear("db-1", storage=96)
    story.wait(4.5)
    story.agent.last_round = None
    story.wait(6)
    story.agent.last_round = story.agent.now
    story.wait(1)
    assert story.state("disk_full db-1") == "pending"


def test_a_machine_with_a_full_disk_is_not_fine_before_people_are_told(still_agent: New) -> None:
    story = Story(still_agent(METRICS), (*RULES, Rule("busy", "critical", 600, "cpu", above=90)))
    story.hear("db-1", storage=100.0, cpu=95.0)
    story.hear("web-1", queue=104.0)
    story.alerts.evaluate()
    notices = {
        notice["node"]: (notice["text"], notice["severity"], notice["state"])
        for notice in story.alerts.notices()
    }
    assert notices == {
        "db-1": ("storage on db-1 is 100 % full.", "warn", "pending"),
        "web-1": ("queue on web-1 is 104 jobs. The threshold is 100 jobs.", "warn", "pending"),
    }
    assert (
        build_overview(story.agent, story.alerts.notices())["headline"] == "1 of 3 machines is fine"
    )
    assert True not in story.alerts.opinions().values()


def test_a_dead_machine_is_told_at_once_with_its_last_load(story: Story) -> None:
    story.hear("web-3", cpu=97.0, memory=91.0, network=1e6)
    story.wait(1)
    story.crash("web-3")
    story.alerts.evaluate()
    (notice,) = story.alerts.notices()
    assert notice["text"] == "web-3 is down. Last load: cpu 97 %, memory 91 %."
    assert (notice["node"], notice["severity"], notice["rule"], notice["state"]) == (
        "web-3",
        "bad",
        "down",
        "firing",
    )
    story.wait(1)
    assert story.alerts.notices()[0]["since_seconds"] == 60
    story.say(State.ALIVE, "web-3")
    story.alerts.evaluate()
    assert story.told() == []
    assert story.reports == [("alert fires", "down web-3"), ("alert is over", "down web-3")]


def test_a_machine_may_be_away_for_ten_minutes(story: Story) -> None:
    story.hear("web-3", cpu=1.0)
    story.say(State.LEFT, "web-3")
    story.wait(9)
    assert story.told() == [] and story.alerts.opinions() == {"down web-3": None, CUT_OFF: False}
    story.wait(1.1)
    (notice,) = story.alerts.notices()
    assert (notice["text"], notice["severity"]) == (
        "web-3 was stopped and has not come back.",
        "warn",
    )
    assert story.alerts.opinions() == {"down web-3": True, CUT_OFF: False}
    story.say(State.ALIVE, "web-3")
    story.alerts.evaluate()
    assert story.told() == [] and story.alerts.opinions() == {"down web-3": False, CUT_OFF: False}


def test_a_machine_whose_agent_alone_has_died_is_not_called_down(story: Story) -> None:
    story.hear("web-3", cpu=1.0)
    story.wait(1)
    story.crash("web-3")
    story.agent.refused = {str(story.agent.replica.latest.current("web-3").address)}
    story.wait(1)
    (notice,) = story.alerts.notices()
    assert (notice["text"], notice["severity"]) == (
        "web-3 answers, but PrioMon does not run there.",
        "warn",
    )
    story.agent.refused = set()
    story.wait(1)
    (notice,) = story.alerts.notices()
    assert notice["severity"] == "bad"
    assert story.reports == 2 * [("alert fires", "down web-3")]  # for the history


def test_a_member_that_does_not_come_back_is_told_like_one_that_died(story: Story) -> None:
    story.hear("a", "b", cpu=1.0)
    story.agent.registry.members["nas"] = Member("nas", 1, "10.0.0.7:7946", (), NOON, NOON - 3600)
    for seconds in (0, RETURN_TIMEOUT_SECONDS + 1):
        story.agent.now = seconds * SECOND
        story.agent.registry.update(story.agent.now, NOON + seconds)
        story.alerts.evaluate()
        assert story.alerts.opinions()["down nas"] == (True if seconds else None)
    (notice,) = story.alerts.notices()
    assert (notice["text"], notice["severity"]) == ("nas has not come back.", "bad")
    assert notice["since_seconds"] == 3600 + RETURN_TIMEOUT_SECONDS + 1
    story.agent.registry.remove("nas", story.agent.now)
    story.alerts.evaluate()
    assert story.told() == []


def test_other_alerts_of_a_dead_machine_wait_until_it_is_back(story: Story) -> None:
    story.hear("db-1", storage=99.0)
    story.wait(6)
    story.crash("db-1")
    story.wait(10)
    assert story.told() == ["db-1 is down. Last load: storage 99 %."]
    assert story.state("disk_full db-1") == "firing"
    story.say(State.ALIVE, "db-1")
    story.hear("db-1", storage=40.0)
    story.wait(1)
    assert story.state("disk_full db-1") == "resolved"


def test_who_sees_few_others_says_so_and_judges_nobody(story: Story) -> None:
    story.hear("a", "b", "c", cpu=1.0)
    story.wait(1)
    story.crash("a", "b", "c")
    story.wait(0.2)
    assert story.told() == []
    story.wait(0.2)
    assert story.told() == ["me cannot reach a, b and c. Either they are down or me is offline."]
    story.say(State.ALIVE, "a", "b")
    story.alerts.evaluate()
    assert story.told() == []  # c may refute too
    story.wait(0.5)
    assert story.told() == ["c is down. Last load: cpu 1 %."]


def test_what_may_be_off_is_nobody_s_worry(still_agent: New) -> None:
    """But for a metric that people declared under such a name."""
    swap, gpu = ABSENT + 5, ABSENT + 9
    story = Story(still_agent())
    story.agent.hear(
        Identity("a", 1, Address("10.0.0.2", 1), format_description((*BUILT_IN, SWAP, GPU))),
        1,
        ((4, swap),),
    )
    story.agent.hear(
        Identity("b", 1, Address("10.0.0.2", 2), format_description((*BUILT_IN, SWAP, GPU))),
        1,
        ((4, swap), (5, gpu)),
    )
    story.agent.hear(
        Identity(
            "c",
            1,
            Address("10.0.0.2", 3),
            format_description((*BUILT_IN, replace(SWAP, unit="MB"))),
        ),
        1,
        ((4, swap),),
    )
    story.wait(6)
    assert sorted(story.told()) == [
        "b can no longer measure gpu. See its log for the reason.",
        "c can no longer measure swap. See its log for the reason.",
    ]


def test_metrics_have_alarms_and_may_fail(story: Story) -> None:
    story.hear("web-1", queue=104.0, cpu=None)
    story.wait(2)
    assert story.told() == ["queue on web-1 is 104 jobs. The threshold is 100 jobs."]
    story.wait(4)
    assert story.told()[1] == "web-1 can no longer measure cpu. See its log for the reason."


@given(st.text("a_界𒐫", min_size=1, max_size=190), st.text("a界𒐫", min_size=1, max_size=63))
def test_a_note_can_name_the_alarm_of_every_metric_and_machine(metric: str, node: str) -> None:
    """Whatever the settings allow: names count in bytes there, and so do notes."""
    try:
        declared = Metric(metric, "jobs", 1.0, alarm=5.0)
        identity = Identity(node, 1, Address("10.0.0.1", 1), format_description((declared,)))
    except SettingError:
        return
    (name,) = group_rules((Rule("alarm"),), identity.metrics)
    assert (
        note_error(
            Note(
                f"cluster told {name} {identity.name}",
                "handed-on 9999 critical 1766570000",
                1,
                1,
                1,
            )
        )
        == ""
    )


def test_two_machines_with_one_name(story: Story) -> None:
    story.hear("web", "web@10.0.0.7:7946", "me@home", cpu=1.0)
    story.wait(2)
    assert story.told() == [
        "web@10.0.0.7:7946 has the same name as another machine. Rename one of them with --name."
    ]


def test_the_first_rule_that_concerns_a_node_counts(still_agent: New) -> None:
    rules = (
        Rule("busy", "critical", metric="cpu", above=50, nodes=("db-*",), advice="Ask Ann."),
        Rule("busy", "off", nodes=("lab-*", "test"), metric="cpu", above=50),
        Rule("busy", metric="cpu", above=90),
        Rule("idle", metric="cpu", below=10),
        # An experiment may declare other metrics than the settings.
        Rule("lost", metric="no_such_metric", below=10),
    )
    story = Story(still_agent(METRICS), rules)
    for name, cpu in {
        "db-1": 60,
        "lab-1": 100,
        "test": 100,
        "web-1": 60,
        "web-2": 95,
        "web-3": 5,
    }.items():
        story.hear(name, cpu=cpu)
    story.wait(1)
    assert [(notice["severity"], notice["text"]) for notice in story.alerts.notices()] == [
        ("bad", "cpu on db-1 is 60 %. The threshold is 50 %. Ask Ann."),
        ("warn", "cpu on web-2 is 95 %. The threshold is 90 %."),
        ("warn", "cpu on web-3 is 5 %. The threshold is 10 %."),
    ]


def test_rules_are_for_tags_and_for_what_only_others_measure(still_agent: New) -> None:
    rules = (
        Rule("deep", "off", metric="depth", above=5, nodes=("role=test",)),
        Rule("deep", metric="depth", above=5, nodes=("role=*",)),
        *RULES,
    )
    story, depth = Story(still_agent(), rules), Metric("depth", "m", 1.0, alarm=9.0)
    tags = {"a": {"role": "db"}, "b": {"role": "test"}, "c": {"rack": "3"}}
    machines = [
        Identity(name, 1, Address("10.0.0.2", ord(name)), format_description((depth,), tags[name]))
        for name in tags
    ]
    # Which no value of it alarms.
    calm = Identity(
        "z", 1, Address("10.0.0.2", 9), format_description((Metric("depth", "m", 1.0),))
    )
    story.agent.hear(calm, 1, ((0, 900),))
    for machine in machines:
        story.agent.hear(machine, 1, ((0, 80),))
    story.wait(1)
    assert story.told() == ["depth on a is 8 m. The threshold is 5 m."]
    for machine in machines[1:]:
        story.agent.hear(machine, 2, ((0, 90),))
    story.wait(2)
    assert {*story.told()} == {
        "depth on a is 8 m. The threshold is 5 m.",
        *(f"depth on {name} is 9 m. The threshold is 9 m." for name in "bc"),
    }


def test_patterns_are_compared_only_when_names_change(
    still_agent: New, monkeypatch: pytest.MonkeyPatch
) -> None:
    compared: list[str] = []
    monkeypatch.setattr(
        "priomon_node.settings.rules.fnmatchcase", lambda name, pattern: compared.append(name)
    )
    story = Story(still_agent(), [Rule("hot", metric="cpu", above=90, nodes=("seldom-*",))])
    for machines, expected in ((("a", "b"), ["a", "b"]), (("a",), []), (("c",), ["c"])):
        compared.clear()
        story.hear(*machines, cpu=50)
        story.alerts.evaluate()
        assert sorted({*compared} - {"me"}) == expected


def test_an_agent_without_peers_says_what_keeps_it_from_them(story: Story) -> None:
    for _ in range(9):
        story.agent.datagram_errors.to_text(
            UNREADABLE, "unknown key", "10.0.0.7:7946", story.agent.now
        )
    assert story.told() == [
        (
            "Datagrams cannot be read (10.0.0.7:7946): their sender has another key; "
            "compare the output of `priomon keys` on both machines."
        )
    ]


def filling(percent: float, hours: float | None, before: bool) -> bool:
    """Whether people are told that a disk fills which will be full in so many hours, if they were
    or were not `before`.
    """
    rule, incident = (
        Rule("disk_filling", metric="storage", above=100, within=12 * 3600),
        "disk_filling db-1",
    )
    machine = Machine(
        "db-1",
        1,
        Address("10.0.0.2", 7946),
        readings={"storage": Reading(STORAGE, STORAGE.level(percent), 0)},
    )
    trends = {} if hours is None else {incident: Trend(hours * 3600, 1.0)}
    return incident in Conditions(
        {rule.name: [rule]}, trends, {incident} if before else set(), {"db-1"}, 0
    ).findings(machine)


def test_a_disk_that_was_said_to_fill_does_so_until_its_time_has_doubled() -> None:
    """Else the message would come and go with every hour that the disk fills more slowly."""
    assert [filling(93, hours, before=False) for hours in (11.9, 12.1)] == [True, False]
    assert [filling(93, hours, before=True) for hours in (12.1, 23.9, 24.1)] == [True, True, False]


def test_it_is_not_over_when_the_disk_is_full() -> None:
    """A full disk has no trend any more."""
    assert [filling(percent, None, before=True) for percent in (100, 99.5, 98)] == [
        True,
        True,
        False,
    ]
    assert not filling(100, None, before=False)


def test_the_page_says_which_disk_is_full(still_agent: New, virtual_loop: VirtualLoop) -> None:
    async def ask(node: str) -> str:
        return f"/srv of {node} is 99 % full."

    story = Story(still_agent(METRICS), ask=ask)
    story.hear("db-1", storage=99.0)
    story.wait(6)
    with suppress(TimeoutError):
        virtual_loop.run_until_complete(asyncio.wait_for(story.alerts.run_disk_queries(), 60))
    assert story.told() == ["storage on db-1 is 99 % full. /srv of db-1 is 99 % full."]


def test_a_disk_that_fills_is_told_in_good_time(
    still_agent: New, virtual_loop: VirtualLoop
) -> None:
    reads: list[str] = []
    ends: dict[str, float] = {}  # of the first read, which is the present

    async def past(node: str, metric: str, since: float, until: float) -> list[tuple[float, float]]:
        reads.append(f"{metric} {node}")
        slope, now = {"db-1": 0.8, "db-2": 0.1}[node], ends.setdefault(node, until)
        return [
            (time, 93 + slope * (time - now) / 3600) for time in range(int(since), int(until), 300)
        ]

    story = Story(still_agent(METRICS), past=past)
    story.hear("db-1", "db-2", storage=93)
    story.alerts.evaluate()
    with suppress(TimeoutError):
        virtual_loop.run_until_complete(asyncio.wait_for(story.alerts.run_forecasts(), 60))
    # Yesterday and last week are read only for a disk that fills.
    assert sorted(reads) == [*["storage db-1"] * 3, "storage db-2"]
    story.wait(11)
    (text,) = story.told()
    assert re.fullmatch(
        r"storage on db-1 will be full in 9 h\. It is at 93 % and growing by 0\.7\d % an hour\.",
        text,
    )


def test_a_metric_that_no_rule_watches_is_missed_too(still_agent: Any) -> None:
    story = Story(still_agent(METRICS))
    for cpu, state in ((10, None), (None, "firing"), (20, "resolved")):
        story.hear("a", cpu=cpu)
        story.wait(6)
        alert = story.alerts.alerts.get("not_measured a")
        assert (alert and alert.state) == state
