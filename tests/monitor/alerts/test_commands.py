"""Tests the subcommand `alerts` against a real HTTP server."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address, Identity
from priomon_monitor.alerts.commands.alerts import TEST_TIMEOUT_SECONDS
from priomon_monitor.alerts.delivery.subprocess_transport import (
    SEND_TIMEOUT_SECONDS,
    SubprocessTransport,
)
from tests.support.agent_server import Service, run

STORAGE = BUILT_IN[3]


@pytest.fixture
def alerts(still_agent: Callable[..., Any], tmp_path: Path) -> Iterator[Callable[..., Result]]:
    """Return a function that runs the subcommand.

    The agent knows a machine with a full disk, and has one working and one failing channel.
    """
    agent, token = still_agent(), tmp_path / "token"
    agent.add_node(
        Identity(
            "db-1",
            2,
            Address("10.0.0.9", 7946),
            format_description(agent.metrics, {"role": "backup"}),
        ),
        1,
        ((3, STORAGE.level(96)),),
    )
    agent.now = 2 * SECOND
    token.write_text("s3cret")
    token.chmod(0o600)
    with Service(
        agent, "s3cret", channels=("command:echo thanks", "command:false")
    ).running() as service:
        yield lambda *arguments, given=None: run(
            "alerts", *arguments, "--url", service.url, "--token-file", str(token), given=given
        )


def test_list_command_shows_alerts_silences_and_channels(alerts: Callable[..., Result]) -> None:
    assert alerts().stdout.splitlines() == [
        "no alerts are firing",
        "pending for 0 s: storage on db-1 is 96% full.",
        "command echo, on this machine",
        "command false, on this machine",
    ]
    assert (
        alerts("silence", "db-*", "--for", "2h", "--reason", "upgrade").stdout
        == "db-* is silenced for 2 h\n"
    )
    assert "db-* is silenced for 2 h: upgrade" in alerts("list").stdout
    (alert,) = json.loads(alerts("--json").stdout)["alerts"]
    assert (alert["silenced"], alert["rule"], alert["told"]) == (True, "disk_full", None)
    assert alerts("silence", "db-*", "--end").exit_code == 0
    assert (
        "there is no silence for 'db-*'; silenced now: nothing"
        in alerts("silence", "db-*", "--end").output
    )
    assert "expected a time such as" in alerts("silence", "db-*", "--for", "soon").output


def test_silence_rejects_a_mistyped_machine(alerts: Callable[..., Result]) -> None:
    assert "no machine is called bd-1; did you mean db-1?" in alerts("silence", "bd-1").output
    assert (
        "no machine is called web; for a machine that will join later, use a pattern such as 'web*'"
        in alerts("silence", "web").output
    )
    assert alerts("silence", "db-1").exit_code == alerts("silence", "web*").exit_code == 0


def test_silence_can_target_a_tag_or_a_rule(alerts: Callable[..., Result]) -> None:
    def is_silenced() -> bool:
        return json.loads(alerts("--json").stdout)["alerts"][0]["silenced"]

    assert (
        alerts("silence", "role=backup", "--rule", "memory_full").stdout
        == "memory_full for role=backup is silenced for 1 h\n"
    )
    assert not is_silenced()
    assert "did you mean role=backup?" in alerts("silence", "role=bakup").output
    assert "db-1 has no file system at /srv" in alerts("silence", "db-1", "/srv/").output
    assert alerts("silence", "role=backup").exit_code == 0
    assert is_silenced()


def test_notify_command_adds_and_removes_cluster_channels(alerts: Callable[..., Result]) -> None:
    done = alerts(
        "notify", "-", given="ntfy:http://127.0.0.1/secret-topic\nhttps://hooks.example.org/T0/B0\n"
    )
    assert done.stdout.splitlines() == [
        "command echo, on this machine",
        "command false, on this machine",
        "https hooks.example.org, on all machines",
        "ntfy 127.0.0.1, on all machines",
    ]
    remaining = alerts("notify", "--remove", "ntfy 127.0.0.1", "https://hooks.example.org/T0/B0")
    assert len(remaining.stdout.splitlines()) == 2
    refused = alerts("notify", "command:siren")
    assert refused.exit_code == 1
    assert "command runs code, so it can only be set in a machine's settings" in refused.output


def test_rule_command_adds_and_removes_cluster_rules(alerts: Callable[..., Result]) -> None:
    done = alerts(
        "rule",
        "memory_full",
        "critical",
        "--above",
        "90",
        "--for",
        "10m",
        "--nodes",
        "db-*,role=db",
    )
    assert done.stdout.splitlines() == [
        (
            "memory_full  critical  memory is 90% or above, for 10 min (db-*, role=db), "
            "set for the cluster; no machine matches role=db"
        ),
        "memory_full  warning   memory is 95% or above, for 5 min",
    ]
    remaining = alerts("rule", "memory_full", "--remove", "--nodes", "db-*, role=db")
    assert len(remaining.stdout.splitlines()) == 1
    assert (
        "no machine measures cup; did you mean cpu?"
        in alerts("rule", "busy", "--metric", "cup", "--above", "9").output
    )
    assert "Error: for: expected a time such as" in alerts("rule", "down", "--for", "soon").output
    assert (
        "say what to change, such as `priomon alerts rule down off`"
        in alerts("rule", "down").output
    )


def test_removing_a_custom_rule_is_confirmed(alerts: Callable[..., Result]) -> None:
    alerts("rule", "busy", "--metric", "cpu", "--above", "90")
    assert alerts("rule", "busy", "--remove").stdout == "the rule busy is removed\n"
    alerts("rule", "busy", "--metric", "cpu", "--above", "90")
    assert alerts("rule", "busy", "--remove", "--json").stdout == "[]\n"


def test_rule_with_a_metric_and_a_threshold_is_defined_anew(alerts: Callable[..., Result]) -> None:
    alerts("rule", "busy", "critical", "--metric", "cpu", "--above", "90", "--for", "10m")
    changed = alerts("rule", "busy", "--above", "80")
    assert "critical  cpu is 80% or above, for 10 min" in changed.stdout
    assert changed.stderr == "the rule busy no longer has --above 90\n"
    anew = alerts("rule", "busy", "--metric", "cpu", "--below", "1")
    assert anew.stdout == "busy  warning   cpu is 1% or below, set for the cluster\n"
    assert anew.stderr == "the rule busy no longer has critical, --above 80, --for 10 min\n"
    again = alerts("rule", "busy", "--metric", "cpu", "--below", "2")
    assert again.stderr == "the rule busy no longer has --below 1\n"


def test_rule_for_a_likely_typo_is_set_with_a_warning(alerts: Callable[..., Result]) -> None:
    done = alerts("rule", "down", "off", "--nodes", "bd-1")
    assert done.exit_code == 0
    assert done.stderr == "Warning: no machine matches bd-1 yet; did you mean db-1?\n"


def test_test_subcommand_names_cluster_channels_as_the_list_does(
    alerts: Callable[..., Result], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def send(*arguments: object) -> str:
        return "200 OK"

    monkeypatch.setattr(SubprocessTransport, "send", send)
    alerts("notify", "http://127.0.0.1:1/a", "http://127.0.0.1:1/b")
    tested = alerts("test", "http").stdout.splitlines()
    assert [", on all machines: worked" in line for line in tested] == [True, True]
    assert tested == alerts("notify").stdout.splitlines()[2:]


def test_test_subcommand_reports_each_channels_result(alerts: Callable[..., Result]) -> None:
    done = alerts("test", "command echo")
    assert (done.exit_code, done.stdout) == (
        0,
        "command echo, on this machine: worked 0 s ago: thanks\n",
    )
    done = alerts("test")
    assert done.exit_code == 1
    assert "command false, on this machine: failed 0 s ago: false exited with code 1" in done.stdout
    assert (
        "unknown channel 'ntfy'; available: command echo, command false"
        in alerts("test", "ntfy").output
    )


def test_cli_timeout_is_longer_than_the_channel_timeout_of_the_agent() -> None:
    """Otherwise a channel that hangs is reported as an agent that does not answer."""
    assert TEST_TIMEOUT_SECONDS > SEND_TIMEOUT_SECONDS


def test_rules_command_describes_conditions_in_words(alerts: Callable[..., Result]) -> None:
    lines = alerts("rules").stdout.splitlines()
    assert lines[0].split() == ["down", "critical", "a", "machine", "is", "unreachable"]
    assert "storage will be 100% or above within 12 h at its current rate, for 10 min" in lines[3]
