"""Who tells people, and how often: clusters of agents in virtual time, with channels that may fail."""

from __future__ import annotations

import asyncio
import io
import time
from collections.abc import Callable
from typing import Any

import pytest

from priomon_core.cluster.incidents import CLUSTER, AlertDetails
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_node.alerts import ChannelError
from priomon_node.alerts.channel import Part
from priomon_node.alerts.dispatcher import Dispatcher
from priomon_node.alerts.evaluator import AlertEvaluator
from priomon_node.alerts.lifecycle import Alert
from priomon_node.alerts.message import compose_message, describe_incident
from priomon_node.alerts.older_agents import describe_fullest_disk
from priomon_node.alerts.silences import active_silences, end_silence, start_silence
from priomon_node.logs import Log
from priomon_node.settings.rules import BUILT_IN_RULES, Rule
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop, call_each_second

RULES = (Rule("disk_full", "critical", metric="storage", above=95), *BUILT_IN_RULES)


class Phone:
    """A channel that notes what people `heard`: (sender, title).

    `broken` are the senders whose messages do not arrive.
    """

    def __init__(self, name: str = "phone") -> None:
        self.name = name
        self.heard: list[tuple[str, str]] = []
        self.broken: set[str] = set()
        self.error = ChannelError("the line is dead")

    async def send(self, message: Any, holds: Callable[[], bool]) -> str:
        await asyncio.sleep(0.3)
        if not holds():
            raise ChannelError("it is over", is_outdated=True)
        if message["sender"] in self.broken:
            raise self.error
        self.heard.append((message["sender"], message["title"]))
        self.text, self.alerts = message["text"], message["alerts"]
        return "ringing"

    async def listens(self) -> bool:
        return not self.broken

    @property
    def titles(self) -> list[str]:
        return [title for _, title in self.heard]


async def disks(node: str) -> str:
    return f"/var of {node} is 96 % full."


class Watched(VirtualCluster):
    """A cluster with the usual settings, whose agents have alerts and tell people through `phones`."""

    def __init__(self, loop: VirtualLoop, *phones: Any) -> None:
        super().__init__(loop, DetectionSettings(), GossipSettings())
        self._phones = phones
        self.messengers: dict[str, Dispatcher] = {}
        self._tasks: dict[str, list[asyncio.Task[None]]] = {}

    def start(self, *names: str, **more: Any) -> None:
        super().start(*names, **more)
        for name in names:
            agent = self.agents[name]
            alerts = AlertEvaluator(agent, RULES, lambda *_, **__: None, ask=disks)
            self.messengers[name] = messenger = Dispatcher(
                agent, alerts, self._phones, Log("text", "error", io.StringIO()), lambda: ""
            )
            self._tasks[name] = [
                self.loop.create_task(work)
                for work in (call_each_second(alerts.evaluate), messenger.run())
            ]

    def crash(self, name: str) -> None:
        super().crash(name)
        for task in self._tasks.pop(name):
            task.cancel()


@pytest.fixture
def phone() -> Phone:
    return Phone()


@pytest.fixture
def cluster(virtual_loop: VirtualLoop, phone: Phone) -> Watched:
    """Four agents that have known each other for a while."""
    cluster = Watched(virtual_loop, phone)
    cluster.start("n0", "n1", "n2", "n3")
    cluster.wait(15)
    return cluster


def test_people_hear_once_that_a_machine_is_down_and_once_that_it_is_back(
    cluster: Watched, phone: Phone
) -> None:
    cluster.crash("n2")
    assert cluster.until(lambda: bool(phone.heard), 15) < 15
    cluster.wait(60)
    cluster.start("n2", generation=2)
    cluster.until(lambda: len(phone.heard) > 1, 100)
    cluster.wait(100)
    down, back = phone.titles
    assert down == "n2 is down"
    assert back.startswith("Resolved: n2 is back after")


def test_people_hear_that_a_machine_dies_of_which_they_know_that_its_agent_is_dead(
    cluster: Watched, phone: Phone
) -> None:
    cluster.kill("n2")
    cluster.wait(300)
    assert phone.titles == ["n2 answers, but PrioMon does not run there"]
    cluster.closed.clear()
    cluster.wait(300)
    assert phone.titles[1:] == ["n2 is down"]
    assert phone.alerts[0]["severity"] == "critical"
    cluster.start("n2", generation=2)
    cluster.wait(200)
    assert len(phone.titles) == 3


def test_another_machine_takes_over_from_one_whose_channels_fail(
    cluster: Watched, phone: Phone
) -> None:
    phone.broken = {"n0", "n1"}
    cluster.crash("n2")
    cluster.wait(60)
    assert phone.heard == [("n3", "n2 is down")]


def test_a_silence_that_any_machine_takes_holds_everywhere(cluster: Watched, phone: Phone) -> None:
    first, last = cluster.agents["n0"], cluster.agents["n3"]
    start_silence(first.node.notes, "n[12]", 3600, "upgrade", first.now_ns())
    first.flush()
    cluster.wait(1)
    assert [
        (each.nodes, each.reason) for each in active_silences(last.node.notes, last.now_ns())
    ] == [("n[12]", "upgrade")]
    cluster.crash("n2")
    cluster.wait(60)
    assert phone.heard == []
    end_silence(last.node.notes, "n[12]", last.now_ns())
    last.flush()
    cluster.until(lambda: bool(phone.heard), 15)
    assert phone.titles == ["n2 is down"]


def test_a_channel_that_failed_alone_tries_again_by_itself(
    virtual_loop: VirtualLoop, phone: Phone
) -> None:
    other = Phone()
    other.broken = {"n0", "n1"}
    cluster = Watched(virtual_loop, phone, other)
    cluster.start("n0", "n1", "n2")
    cluster.wait(15)
    cluster.crash("n2")
    cluster.until(lambda: bool(phone.heard), 15)
    other.broken = set()
    cluster.until(lambda: bool(other.heard), 15)
    cluster.wait(100)
    assert phone.titles == other.titles == ["n2 is down"]


def test_a_channel_that_was_away_does_not_say_that_a_machine_is_down_after_it_is_back(
    virtual_loop: VirtualLoop, phone: Phone
) -> None:
    other = Phone("other")
    other.broken = {"n0", "n1", "n2"}
    cluster = Watched(virtual_loop, phone, other)
    cluster.start("n0", "n1", "n2", "n3")
    cluster.wait(15)
    cluster.crash("n3")
    cluster.wait(85)
    cluster.start("n3", generation=2)
    other.broken = set()
    cluster.wait(800)
    assert [title.partition(" after")[0] for title in phone.titles] == [
        "n3 is down",
        "Resolved: n3 is back",
    ]
    assert [title.partition(" after")[0] for title in other.titles] == ["Resolved: n3 is back"]


def test_a_cable_that_was_out_makes_two_messages_though_the_machine_without_it_can_still_ring(
    virtual_loop: VirtualLoop, phone: Phone
) -> None:
    siren = Phone("siren")  # on the machine itself
    cluster = Watched(virtual_loop, phone, siren)
    cluster.start("n0", "n1", "n2", "n3")
    cluster.wait(15)
    lost = cluster.address_of("n3")
    phone.broken = {"n3"}
    cluster.cut = lambda source, target: lost in (source, target)
    cluster.wait(60)
    cluster.cut = lambda source, target: False
    phone.broken = set()
    cluster.wait(300)
    assert [title.partition(" after")[0] for title in phone.titles] == [
        "n3 is down",
        "Resolved: n3 is back",
    ]
    assert "n3 cannot reach n0, n1 and n2" in siren.titles


def test_a_server_that_wants_to_be_left_alone_hears_nothing_until_then(
    virtual_loop: VirtualLoop, phone: Phone
) -> None:
    tried: list[float] = []

    class Busy(Phone):
        async def send(self, message: Any, holds: Callable[[], bool]) -> str:
            tried.append(virtual_loop.now)
            return await super().send(message, holds)

    busy = Busy("busy")
    busy.broken, busy.error = (
        {"n0", "n1", "n2"},
        ChannelError("429 Too Many Requests", seconds=1000),
    )
    cluster = Watched(virtual_loop, phone, busy)
    cluster.start("n0", "n1", "n2")
    cluster.wait(15)
    cluster.crash("n2")
    cluster.wait(990)
    assert len(tried) == 1
    busy.broken = set()
    cluster.wait(60)
    assert len(tried) == 2
    assert busy.titles == ["n2 is down"]


def test_alertmanager_hears_every_minute_what_fires_and_its_end_with_the_same_labels(
    virtual_loop: VirtualLoop,
) -> None:
    manager = Phone("alertmanager")
    cluster = Watched(virtual_loop, manager)
    cluster.start("n0", "n1", "n2", "n3")
    cluster.wait(15)
    cluster.crash("n3")
    cluster.wait(200)
    assert manager.titles == 4 * ["n3 is down"]
    (began,) = manager.alerts
    cluster.crash(teller := manager.heard[-1][0])
    cluster.wait(200)
    # Another machine goes on with it.
    assert {part["node"] for part in manager.alerts} == {"n3", teller}
    # As in an upgrade: nobody has seen it die any more.
    for generation, name in enumerate(["n0", "n1", "n2"], 2):
        if name in cluster.agents:
            cluster.crash(name)
        cluster.start(name, generation=generation)
        cluster.wait(20)
    cluster.start("n3", generation=9)
    cluster.until(
        lambda: any((part["node"], part["state"]) == ("n3", "resolved") for part in manager.alerts),
        300,
    )
    ended = next(part for part in manager.alerts if part["node"] == "n3")
    assert ended["state"] == "resolved"
    assert {name: ended[name] for name in ("rule", "node", "severity")} == {
        name: began[name] for name in ("rule", "node", "severity")
    }


def test_a_channel_that_nobody_answered_is_no_worry_any_more_once_somebody_does(
    cluster: Watched, phone: Phone
) -> None:
    phone.broken, phone.error = {"n0"}, ChannelError("10.0.0.9: No route to host", is_silent=True)
    messenger = cluster.messengers["n0"]
    cluster.run(messenger.send_test([phone]))
    (told,) = messenger.status([phone])
    assert (told["arrived"], told["answer"]) == (False, "10.0.0.9: No route to host")
    cluster.wait(60)
    assert messenger.status([phone])[0]["arrived"] is False
    phone.broken = set()
    cluster.wait(700)
    assert messenger.status([phone])[0]["arrived"] is None


def test_the_channels_of_a_machine_ring_beside_those_of_the_cluster(
    virtual_loop: VirtualLoop, phone: Phone
) -> None:
    siren = Phone("siren")
    cluster = Watched(virtual_loop)
    cluster.start("n0", "n1", "n2", "n3")
    for messenger in cluster.messengers.values():
        messenger.set_channels([phone], CLUSTER)
    cluster.messengers["n1"].set_channels([siren, phone])
    cluster.wait(15)
    cluster.crash("n3")
    cluster.wait(60)
    assert phone.titles == ["n3 is down"]
    assert siren.heard == [("n1", "n3 is down")]


@pytest.mark.parametrize(
    ("severity", "reason", "title"),
    [
        ("critical", "unreachable", "2 machines are down"),
        ("warning", "stopped", "2 machines were stopped and have not come back"),
        ("warning", "agent_dead", "2 machines answer, but PrioMon does not run there"),
    ],
)
def test_machines_that_were_shut_down_together_are_not_said_to_be_down(
    severity: str, reason: str, title: str
) -> None:
    parts: list[Part] = [
        {
            "rule": "down",
            "node": name,
            "severity": severity,
            "state": "firing",
            "text": "",
            "reason": reason,
            "since_unix_seconds": 0.0,
        }
        for name in "ab"
    ]
    assert compose_message(parts, "lab", "web-1", "")["title"] == title


def test_a_machine_that_was_removed_is_not_back() -> None:
    assert [
        describe_incident("down n2", False, {}, 0, removed=removed)["text"]
        for removed in ({"n1"}, {"n2"})
    ] == [
        "Resolved: n2 is back.",
        "Resolved: n2 was removed from the cluster.",
    ]


def test_how_long_a_machine_was_down_counts_from_what_people_heard() -> None:
    """The agent that says so may have started since, and seen only the end."""
    now = 7200 * SECOND
    alert = Alert(
        Rule("down", "critical"),
        "n2",
        "n2 is down.",
        now - 60 * SECOND,
        now - 10 * SECOND,
        "resolved",
    )
    said = AlertDetails("critical", int(time.time()) - 3610)
    assert (
        describe_incident("down n2", False, {"down n2": alert}, now)["text"]
        == "Resolved: n2 is back after 50 s."
    )
    assert (
        describe_incident("down n2", False, {"down n2": alert}, now, said)["text"]
        == "Resolved: n2 is back after 60 min."
    )


def test_a_message_about_a_disk_says_which_one(virtual_loop: VirtualLoop, phone: Phone) -> None:
    cluster = Watched(virtual_loop, phone)
    cluster.values["n1"] = (12.0, 40.0, 2e5, 96.0)
    cluster.start("n0", "n1", "n2")
    cluster.until(lambda: bool(phone.heard), 30)
    assert phone.titles == ["storage on n1 is 96 % full"]
    assert phone.text.startswith("storage on n1 is 96 % full. /var of n1 is 96 % full. Since ")


@pytest.mark.parametrize(
    ("percent", "sentence"),
    [
        (96.0, "/var is 96 % full: 16 GB free."),
        (99.0, "/var is 99 % full: it is running out of inodes."),
    ],
)
def test_the_fullest_disk_in_a_sentence(percent: float, sentence: str) -> None:
    root = {"path": "/", "used_bytes": 10, "size_bytes": 100, "percent": 10.0}
    assert (
        describe_fullest_disk(
            [root, {"path": "/var", "used_bytes": 384e9, "size_bytes": 400e9, "percent": percent}]
        )
        == sentence
    )


def test_no_disk_is_the_fullest_once_all_are_unmounted_or_empty() -> None:
    assert (
        describe_fullest_disk([])
        == describe_fullest_disk(
            [{"path": "/", "used_bytes": 0, "size_bytes": 0, "percent": 100.0}]
        )
        == ""
    )
