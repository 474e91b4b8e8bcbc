"""What `up` and `join` do and advise while an agent is already running on the machine."""

import socket
from types import SimpleNamespace
from unittest.mock import Mock

import click
import pytest

from priomon_core.state.identity import Address
from priomon_node.cli import DEFAULT_COMMAND, join, systemd, up
from priomon_node.client.http_client import ClientError
from priomon_node.network.keys import Key, write_key
from priomon_node.settings.agent import AgentSettings

NO_FLAGS = {"key_file": None, "state_dir": None, "name": None, "tags": (), "data": None}
SHOW_ALL = f"priomon {DEFAULT_COMMAND.name}"
KEY = Key(bytes(range(32)))


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """Yield a machine whose gossip port is in use, with a fake agent and service manager."""
    agent = Mock()
    machine = SimpleNamespace(is_service=False, is_root=True, responds=True, agent=agent)

    def greet(settings, heading, rows):
        return " | ".join([heading, *(row[1] for row in rows)]) if machine.responds else None

    for module in (up, join):
        monkeypatch.setattr(module, "local_greeting", greet)
        monkeypatch.setattr(module, "local_service", lambda: systemd)
    monkeypatch.setattr(join, "local_client", lambda *_: agent)
    monkeypatch.setattr(systemd, "is_service_active", lambda: machine.is_service)
    monkeypatch.setattr(systemd, "UNIT_FILE", tmp_path / "priomon.service")
    monkeypatch.setattr(systemd, "is_root", lambda: True)
    monkeypatch.setattr(up, "is_root", lambda: machine.is_root)
    monkeypatch.setattr("sys.argv", ["priomon", "join"])
    monkeypatch.setenv("CONFIGURATION_DIRECTORY", str(tmp_path / "config"))
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "state"))
    monkeypatch.delenv("NOTIFY_SOCKET", raising=False)
    systemd.UNIT_FILE.write_text("ExecStart=priomon up --tags=a=b")
    write_key(tmp_path / "key", KEY)
    with socket.socket(type=socket.SOCK_DGRAM) as gossip:
        gossip.bind(("127.0.0.1", 0))
        bind = Address(*gossip.getsockname())
        machine.settings = AgentSettings(bind=bind, key_file=tmp_path / "key")
        yield machine


@pytest.mark.parametrize(
    ("is_service", "how"), [(False, "Ctrl-C in its terminal"), (True, systemd.STOP_COMMAND)]
)
def test_up_says_how_to_stop_the_agent_or_that_another_program_has_its_port(
    machine, is_service, how
):
    machine.is_service = is_service
    greeting = up.running_agent_greeting(machine.settings)
    assert greeting == f"is already up | {SHOW_ALL} | {how} | priomon down"
    machine.responds = False
    with pytest.raises(click.ClickException, match="is in use, but no agent is responding"):
        up.running_agent_greeting(machine.settings)


@pytest.mark.parametrize(
    ("is_service", "leaves_cluster", "advice"),
    [
        (True, True, "Run this instead:\n  priomon join --service"),
        (False, True, "Run this instead:\n  priomon down\n  priomon join"),
        (False, False, "Stop it with Ctrl-C in its terminal, then run:\n  priomon join"),
    ],
)
def test_second_agent_is_refused_with_the_commands_to_run(
    machine, is_service, leaves_cluster, advice
):
    machine.is_service = is_service
    with pytest.raises(click.ClickException) as raised:
        up.refuse_second_agent(machine.settings, False, "no", leaves_cluster)
    assert raised.value.message == f"no, because an agent is already running here. {advice}"


@pytest.mark.parametrize(
    ("flags", "output"),
    [
        ({}, ""),
        ({"tags": ("a=b",)}, "  Saved --tags a=b. To apply, run: priomon reload"),
        ({"name": "a"}, "  Saved --name a. A new name needs a restart: Ctrl-C and `priomon up`"),
    ],
)
def test_new_option_is_saved_for_the_running_agent(machine, capsys, flags, output):
    up.change_running_agent(None, NO_FLAGS | flags, [*flags.keys() & {"name"}])
    assert capsys.readouterr().err.partition("\n")[0] == output


@pytest.mark.parametrize(
    ("is_root", "error"), [(False, "only root can change"), (True, "sets these options")]
)
def test_option_that_would_not_reach_the_service_is_refused(machine, is_root, error):
    machine.is_service, machine.is_root = True, is_root
    with pytest.raises(click.ClickException, match=error):
        up.change_running_agent(None, NO_FLAGS | {"tags": ("c=d",)}, [])


@pytest.mark.parametrize(
    ("status", "name", "can_join"),
    [
        ({}, None, True),
        ({}, "me", True),
        ({}, "other", False),
        ({"nodes": 2}, None, False),
        ({"keys": [{"id": "other"}]}, None, False),
    ],
)
def test_only_a_lone_agent_with_this_key_and_name_joins_without_a_restart(
    machine, status, name, can_join
):
    machine.agent.request.return_value = {
        "keys": [{"id": KEY.name}],
        "nodes": 1,
        "name": "me",
    } | status
    assert join.can_join_while_running(machine.settings, name) is can_join


@pytest.mark.parametrize(("timeout", "next_step"), [(60, SHOW_ALL), (0, "priomon doctor")])
def test_running_agent_drops_its_invitations_and_state_before_it_gets_the_new_keys(
    machine, monkeypatch, capsys, timeout, next_step
):
    monkeypatch.setattr(join, "FIRST_PEER_TIMEOUT_SECONDS", timeout)
    steps = []

    def request(method, path, field):
        steps.append(f"{method} {path}")
        return {"left_behind": "2 rules stay behind", "nodes": 2}

    machine.agent.request = request
    join.join_while_running(machine.settings, lambda: steps.append("save"))
    assert steps[:4] == [
        "DELETE /v1/invitations",
        "DELETE /v1/shared-state",
        "save",
        "POST /v1/reload",
    ]
    assert capsys.readouterr().err.splitlines() == [
        "2 rules stay behind",
        f"has joined without a restart | {next_step}",
    ]


def test_keys_are_not_saved_if_the_running_agent_refuses(machine):
    machine.agent.request.side_effect, save = ClientError("it is in a cluster"), Mock()
    with pytest.raises(click.ClickException, match="has not joined: it is in a cluster"):
        join.join_while_running(machine.settings, save)
    save.assert_not_called()
