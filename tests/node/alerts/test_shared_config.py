"""Channels and rules of the whole cluster: set on one machine, heeded by all, and readable after
the keys were exchanged.
"""

from __future__ import annotations

import io
import json
from collections.abc import Sequence
from typing import Any

import pytest

from priomon_core.compat.notes import MAX_NOTE_BYTES
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_node.alerts.dispatcher import Dispatcher
from priomon_node.alerts.evaluator import AlertEvaluator
from priomon_node.alerts.shared_config import KEY_PREFIX, SharedConfig
from priomon_node.logs import Log
from priomon_node.network.keys import Key, Keyring
from priomon_node.settings.rules import BUILT_IN_RULES, Rule
from priomon_node.settings.values import SettingsError
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop, call_each_second

OLD, NEW = (Keyring((Key(bytes([byte]) * 32),)) for byte in b"on")
LONG = f"https://hooks.example.org/services/{'T0' * 100}?token=pässwort"


class Joined(VirtualCluster):
    """Agents that share what is set for alerts; `rings` are the keys of each."""

    def __init__(self, loop: VirtualLoop) -> None:
        super().__init__(loop)
        self.shared: dict[str, SharedConfig] = {}
        self.rings: dict[str, Keyring | None] = {}

    def start(self, *names: str, **more: Any) -> None:
        super().start(*names, **more)
        for name in names:
            agent = self.agents[name]
            alerts = AlertEvaluator(agent, BUILT_IN_RULES, lambda *_, **__: None)
            messenger = Dispatcher(agent, alerts, (), Log("text", "error", io.StringIO()), str)
            self.rings.setdefault(name, OLD)
            self.shared[name] = shared = SharedConfig(
                agent, alerts, messenger, lambda name=name: self.rings[name]
            )
            self.loop.create_task(call_each_second(shared.poll, alerts.evaluate))

    def seen(self) -> dict[str, list[str]]:
        """The channels that each agent uses."""
        return {
            name: [str(channel) for channel in self.shared[name]._messenger.channels]
            for name in self.agents
        }


async def disks(_: str) -> str:
    return ""


@pytest.fixture
def cluster(virtual_loop: VirtualLoop) -> Joined:
    cluster = Joined(virtual_loop)
    cluster.start("n0", "n1", "n2")
    cluster.wait(5)
    return cluster


def everywhere(*channels: str) -> dict[str, list[str]]:
    return {f"n{i}": [*channels] for i in range(3)}


def test_what_makes_no_sense_spoils_only_itself(cluster: Joined) -> None:
    """Whoever has the key can write it."""
    for name in cluster.rings:
        cluster.rings[name] = None
    agent = cluster.agents["n1"]
    for number, text in enumerate(("[" * 2000, '{"rule": "hot", "of a later release": 1}', "{}")):
        agent.node.notes.put_long(f"{KEY_PREFIX}{number}", text, agent.now_ns(), 900 * SECOND)
    agent.flush()
    cluster.shared["n0"].set_rule({"rule": "hot", "metric": "cpu", "above": 90})
    cluster.wait(3)
    assert [
        [rule.name for rule in shared.rules.values()] for shared in cluster.shared.values()
    ] == [["hot"]] * 3


def test_a_channel_that_one_machine_takes_is_used_by_all_until_another_removes_it(
    cluster: Joined,
) -> None:
    cluster.shared["n1"].add_channel(LONG)
    cluster.wait(3)
    assert cluster.seen() == everywhere("https hooks.example.org")
    assert cluster.shared["n2"].channels == cluster.shared["n1"].channels
    notes = cluster.agents["n2"].node.notes.find("", cluster.agents["n2"].now_ns())
    # As agents of earlier releases carry them.
    assert all(len((note.key + note.text).encode()) <= MAX_NOTE_BYTES for note in notes)
    assert not any("hooks" in note.text or "T0T0" in note.text for note in notes)
    cluster.start("n3")
    cluster.wait(5)
    assert cluster.seen()["n3"] == ["https hooks.example.org"]
    cluster.shared["n2"].remove_channel("https hooks.example.org")
    cluster.wait(3)
    assert not any(cluster.seen().values())


def test_channels_outlive_the_exchange_of_keys(cluster: Joined) -> None:
    cluster.shared["n0"].add_channel("ntfy:secret-topic")
    both, swapped = Keyring(OLD.keys + NEW.keys), Keyring(NEW.keys + OLD.keys)
    for ring in (both, swapped, NEW):
        for name in cluster.agents:
            cluster.rings[name] = ring
            cluster.wait(50)  # one machine after the other, as people do it
        cluster.wait(150)
        assert cluster.seen() == everywhere("ntfy")
    writes = cluster.agents["n0"].node.notes.checksum(cluster.agents["n0"].now_ns())
    cluster.wait(600)
    # Nobody writes without need.
    assert cluster.agents["n0"].node.notes.checksum(cluster.agents["n0"].now_ns()) == writes
    cluster.rings["n1"] = Keyring((Key(b"x" * 32),))
    cluster.wait(3)
    assert cluster.seen() == everywhere("ntfy") | {"n1": []}


def test_channels_outlive_an_exchange_of_keys_within_seconds(cluster: Joined) -> None:
    cluster.shared["n0"].add_channel("ntfy:secret-topic")
    for ring in (Keyring(OLD.keys + NEW.keys), Keyring(NEW.keys + OLD.keys), NEW):
        cluster.wait(2)
        cluster.rings = dict.fromkeys(cluster.rings, ring)
    cluster.wait(5)
    assert cluster.seen() == everywhere("ntfy")


def test_channels_do_not_expire(cluster: Joined) -> None:
    cluster.shared["n0"].add_channel("ntfy:secret-topic")
    cluster.wait(3)
    agent, ten_years = cluster.agents["n2"], 3650 * 24 * 3600 * SECOND
    assert len(agent.node.stores.config.find_long(KEY_PREFIX, agent.now_ns() + ten_years)) == 1


def test_setting_the_same_things_on_all_machines_at_once_gives_one_entry_each(
    cluster: Joined,
) -> None:
    for shared in cluster.shared.values():
        shared.add_channel("ntfy:secret-topic")
        shared.set_rule({"rule": "memory_full", "severity": "off"})
    cluster.wait(3)
    agent = cluster.agents["n1"]
    assert len(agent.node.stores.config.find_long(KEY_PREFIX, agent.now_ns())) == 2


def test_copies_from_older_agents_count_once_and_are_removed_together(cluster: Joined) -> None:
    for number, shared in enumerate(cluster.shared.values()):
        shared._write(f"{KEY_PREFIX}a{number}", {"channel": "ntfy:secret-topic"})
        shared._write(f"{KEY_PREFIX}b{number}", {"rule": "memory_full", "severity": "off"})
    cluster.wait(3)
    first, agent = cluster.shared["n0"], cluster.agents["n2"]
    assert (len(first.channels), len(first.rules)) == (1, 1)
    first.remove_channel("ntfy:secret-topic")
    first.remove_rule("memory_full", [])
    cluster.wait(3)
    assert agent.node.stores.config.find_long(KEY_PREFIX, agent.now_ns()) == {}


def test_two_webhooks_on_one_host_have_different_labels_that_remove_them(cluster: Joined) -> None:
    shared = cluster.shared["n0"]
    shared.add_channel("https://hooks.example.org/a")
    shared.add_channel("https://hooks.example.org/b")
    first, second = shared.channels.values()
    assert shared.label(first) != shared.label(second)
    shared.remove_channel(shared.label(first))
    assert [*shared.channels.values()] == [second]


def test_changing_one_field_of_a_rule_keeps_the_others(cluster: Joined) -> None:
    shared = cluster.shared["n0"]
    shared.set_rule({"rule": "memory_full", "above": 80, "for": "2m", "advice": "Ask Ann."})
    shared.set_rule({"rule": "memory_full", "severity": "critical", "advice": None})
    shared.set_rule({"rule": "memory_full", "nodes": "n1", "above": 85})
    assert {*shared.rules.values()} == {
        Rule("memory_full", "critical", 120, "memory", above=80),
        Rule("memory_full", "critical", 120, "memory", above=85, nodes=("n1",)),
    }


def test_a_mistyped_machine_is_refused_but_one_that_may_join_later_is_not(cluster: Joined) -> None:
    shared = cluster.shared["n0"]
    with pytest.raises(SettingError, match="no machine matches 1n; did you mean n1"):
        shared.set_rule({"rule": "down", "severity": "off", "nodes": "1n"})
    shared.set_rule({"rule": "down", "severity": "off", "nodes": "n7"})
    assert [rule.nodes for rule in shared.rules.values()] == [("n7",)]


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("command:siren", "command runs code, so it stays in the settings file of a machine"),
        ("json:dumps:x", "json:dumps runs code"),
        ("nfty:x", "expected http, https, ntfy"),
        ("ntfy:", "where it leads"),
        ("http://[hooks.example.org/x", "http: the server in this URL cannot be read"),
        ("http:/hooks.example.org/x", "http: expected http://SERVER"),
        ("alertmanager:10.0.0.1:9093", "alertmanager: expected http://SERVER"),
        (
            "https://hooks.example.org:80800/x",
            "https hooks.example.org: its port is not a number from 0 to 65535",
        ),
        ("smtp:mail.example.org?to=ann@example.org", "smtp: expected smtp://SERVER"),
        (
            "smtp://mail.example.org/?too=ann@example.org",
            "smtp mail.example.org: it has no recipient",
        ),
    ],
)
def test_what_machines_do_not_share(cluster: Joined, line: str, reason: str) -> None:
    with pytest.raises(SettingError, match=reason):
        cluster.shared["n0"].add_channel(line)
    cluster.rings["n0"] = None
    with pytest.raises(SettingError, match="there is no key to encrypt it"):
        cluster.shared["n0"].add_channel("ntfy:topic")


def test_a_channel_that_cannot_be_read_spoils_no_other(cluster: Joined) -> None:
    cluster.shared["n0"].add_channel("ntfy:topic")
    # As it was taken once.
    cluster.shared["n0"]._write(f"{KEY_PREFIX}x", {"channel": "http://[hooks.example.org/x"})
    cluster.wait(5)
    assert cluster.seen() == {name: ["ntfy"] for name in cluster.agents}


def test_nobody_heeds_channels_that_run_code_or_that_anybody_could_have_written(
    cluster: Joined,
) -> None:
    shared, agent = cluster.shared["n0"], cluster.agents["n0"]
    shared._write(f"{KEY_PREFIX}1", {"channel": "command:siren"})
    agent.node.notes.put_long(
        f"{KEY_PREFIX}2", json.dumps({"channel": "http://10.0.0.9/"}), agent.now_ns(), 10**12
    )
    agent.node.notes.put_long(f"{KEY_PREFIX}3", "AAAA", agent.now_ns(), 10**12)
    agent.flush()
    cluster.wait(3)
    assert not any(cluster.seen().values())


def names(rules: Sequence[Rule]) -> list[tuple[str, str, tuple[str, ...]]]:
    return [(rule.name, rule.severity, rule.nodes) for rule in rules]


def test_rules_hold_everywhere_and_the_more_exact_one_counts_first(cluster: Joined) -> None:
    cluster.rings = dict.fromkeys(cluster.rings)  # rules hold no secrets
    first, last = cluster.shared["n0"], cluster.shared["n2"]
    first.set_rule({"rule": "down", "severity": "off"})
    first.set_rule({"rule": "down", "severity": "warning", "nodes": "db-*"})
    last.set_rule({"rule": "down", "severity": "critical", "nodes": ["db-1"]})
    last.set_rule({"rule": "busy", "metric": "cpu", "above": 90, "for": "10m"})
    cluster.wait(3)
    first.set_rule({"rule": "busy", "metric": "cpu", "above": "95"})
    cluster.wait(3)
    for shared in cluster.shared.values():
        rules = shared._alerts.rules
        assert [rule for rule in names(rules) if rule[0] == "down"] == [
            ("down", "critical", ("db-1",)),
            ("down", "warning", ("db-*",)),
            ("down", "off", ()),
            ("down", "critical", ()),  # the built-in one
        ]
        assert [rule for rule in rules if rule.name == "busy"] == [
            Rule("busy", wait=600, metric="cpu", above=95)
        ]
    last.remove_rule("down", ["db-*"])
    cluster.wait(3)
    assert ("down", "warning", ("db-*",)) not in names(first._alerts.rules)
    with pytest.raises(SettingError, match="no machine measures cup; did you mean cpu"):
        first.set_rule({"rule": "busy", "metric": "cup", "above": 1})
    with pytest.raises(SettingsError, match="storage is never above 100 %"):
        first.set_rule({"rule": "disk_full", "above": 950})
    with pytest.raises(SettingError, match="the machines share no such rule; there is"):
        first.remove_rule("down", ["web"])
