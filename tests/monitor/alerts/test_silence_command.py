"""Tests maintenance through the subcommand `alerts silence`."""

import json
import re
from pathlib import Path
from shlex import split

import pytest

from tests.support.agent_server import run
from tests.support.programs import ALERTS, Cluster

GUIDE = Path(__file__).parents[3] / "docs/guides/alerts.md"


@pytest.fixture
def alerts():
    with Cluster(ALERTS) as cluster:
        cluster.start("web", "db")
        cluster.wait(3)
        cluster.direct_commands_to("web")
        yield lambda command: run("alerts", *split(command))


def listed(alerts, key):
    return [each["nodes"] for each in json.loads(alerts("list --json").stdout)[key]]


def test_several_targets_are_silenced_all_or_none(alerts):
    assert "did you mean web?" in alerts("silence db,wbe").stderr
    assert listed(alerts, "silences") == []
    alerts("silence 'web, db,x[1,2]'")
    assert listed(alerts, "silences") == ["db", "web", "x[1,2]"]
    assert "there is no silence for 'nas'" in alerts("silence web,nas --end").stderr
    assert alerts("silence 'db,x[1,2]' --end").exit_code == 0
    assert listed(alerts, "silences") == ["web"]


def test_planned_silence_starts_later_and_can_be_cancelled(alerts):
    planned = alerts("silence web --at 'in 2h' --timezone UTC --reason kernel").stdout
    plan_id = re.fullmatch(
        r"web will be silenced for 1 h from .* UTC \((#\w+)\): kernel\n", planned
    )[1]
    assert planned in alerts("list").stdout
    alerts("silence web,db --cron '0 3 29 2 *' --timezone Asia/Tokyo")
    assert (listed(alerts, "silences"), sorted(listed(alerts, "maintenance"))) == (
        [],
        ["db", "web", "web"],
    )
    assert "cancel that with --remove" in alerts("silence web --end").stderr
    assert alerts(f"silence web --remove --id '{plan_id}'").exit_code == 0
    assert listed(alerts, "maintenance") == ["db", "web"]
    assert alerts("silence web,db --remove").exit_code == 0
    assert "no silence is planned for 'db'" in alerts("silence db --remove").stderr


def test_open_window_is_listed_as_a_silence_until_it_is_ended(alerts):
    alerts("silence web --at 'in 0s' --timezone UTC")
    assert listed(alerts, "silences") == ["web"]
    alerts("silence web --end")
    assert listed(alerts, "silences") == listed(alerts, "maintenance") == []


def test_examples_of_the_guide_work(alerts):
    commands = re.findall(r"^\$ priomon alerts (silence .*)$", GUIDE.read_text(), re.MULTILINE)
    assert len(commands) >= 4
    for command in commands:
        result = alerts(command)
        assert result.exit_code == 0, result.stderr
