"""What the alert commands refuse and print, with canned responses of an agent."""

import json
import shlex

import pytest

from priomon_node.client.http_client import Client
from tests.support.agent_server import run

AGENT = {"rules": [], "silences": [], "channels": [], "alerts": [], "maintenance": []}


@pytest.fixture
def priomon(monkeypatch):
    """Return a function that runs a command against an agent with one response to everything."""

    def run_line(line, response=AGENT):
        monkeypatch.setattr(Client, "request", lambda *_, **__: response)
        return run(*shlex.split(line))

    return run_line


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("silence web --end --remove", "use only one of --at, --cron, --end and --remove"),
        ("silence web --at 02:00 --cron '0 3 * * *'", "use only one of"),
        ("silence web --timezone UTC", "--timezone needs --at or --cron"),
        ("silence web --id 5e0c91d7", "--id needs --remove"),
        ("notify phone --all --severity critical", "--all cannot be combined with a filter"),
        ("notify a b --replace phone", "--replace takes one new address"),
        ("test phone --rule down", "give --rule and no CHANNEL"),
        ("test --severity critical", "give --rule and no CHANNEL"),
    ],
)
def test_contradictory_options_are_refused(priomon, line, message):
    result = priomon(f"alerts {line}")
    assert (result.exit_code, message in result.output) == (2, True), result.output


def test_silence_names_its_subject_and_passes_warnings_on(priomon):
    response = AGENT | {"warnings": ["no such disk"], "silences": [{"nodes": "web"}]}
    result = priomon("alerts silence web /srv --for 2h", response)
    assert result.stdout == "/srv on web is silenced for 2 h\n"
    assert result.stderr == "Warning: no such disk\n"
    assert json.loads(priomon("alerts silence web --json", response).stdout) == [{"nodes": "web"}]


FIRING = {"state": "firing", "since_seconds": 300, "ended_seconds": None, "text": "shop is down."}
FIRING |= {"told": None, "silenced": False}


@pytest.mark.parametrize(
    ("changes", "lines"),
    [
        ({"told": {"seconds": 240}}, ["firing for 5 min: shop is down. (notified 4 min ago)"]),
        ({"cause": "down web"}, ["firing for 5 min: shop is down. (depends on web)"]),
        ({"cause": "check_down:check:db"}, ["firing for 5 min: shop is down. (depends on db)"]),
        (
            {"state": "resolved", "ended_seconds": 30},
            ["no alerts are firing", "resolved 30 s ago: shop is down."],
        ),
    ],
)
def test_alert_is_listed_with_its_state_its_notification_and_its_cause(priomon, changes, lines):
    output = priomon("alerts", AGENT | {"alerts": [FIRING | changes]}).stdout
    assert output.splitlines()[: len(lines)] == lines


def test_channel_that_worked_in_part_fails_the_test(priomon):
    status = {"channel": "mail", "arrived": True, "seconds": 1, "answer": "ok", "warning": "1 of 2"}
    result = priomon("alerts test", {"channels": [status]})
    assert (result.exit_code, "worked in part" in result.stdout) == (1, True)
