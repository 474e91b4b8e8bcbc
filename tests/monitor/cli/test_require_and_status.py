"""The subcommand require, and the monitor's rows of status."""

import json
import shlex

import pytest

from priomon_node.client.http_client import Client
from tests.support.agent_server import run
from tests.support.programs import HEALTH, Cluster


@pytest.fixture
def priomon():
    with Cluster(HEALTH, notify=None) as cluster:
        cluster.start("me", "old")
        cluster["old"].claim_release("0.3.0")
        cluster.wait(3)
        cluster.direct_commands_to("me")
        yield lambda line: run(*shlex.split(line))


def test_item_is_required_listed_and_released(priomon):
    assert priomon("require me web").output == (
        "The container web on me now raises an alert if it is not running.\n"
    )
    priomon("require me nginx --kind unit")
    assert priomon("require").output.splitlines() == [
        "MACHINE  KIND       NAME",
        "me       container  web",
        "me       unit       nginx.service",
    ]
    assert priomon("require old").output.startswith("nothing is required on old; ")
    assert priomon("require me web --undo").output == (
        "The container web on me is no longer required.\n"
    )
    assert json.loads(priomon("require me --json").output) == {
        "required": [{"node": "me", "kind": "unit", "name": "nginx.service"}],
        "may_change": True,
    }


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("require me --undo", "name a machine and an item"),
        ("require --kind unit", "name a machine and an item"),
        ("require mee web", "unknown node 'mee'"),
        ("require me db --undo", "the container db is not required on me"),
        ("require old web", "old cannot check this; upgrade it"),
    ],
)
def test_mistakes_are_explained(priomon, line, error):
    result = priomon(line)
    assert result.exit_code != 0 and error in result.output


@pytest.mark.parametrize(
    ("fields", "rows"),
    [
        ({"history": {"problem": "disk full"}}, {"history failing: disk full"}),
        ({"history": {"problem": None, "bytes": 2_500_000}}, {"history 2.5 MB"}),
        (
            {
                "channels": [
                    {"channel": "a", "arrived": False, "answer": "404"},
                    {"channel": "b", "arrived": True, "answer": "1 of 2", "warning": True},
                    {"channel": "c", "arrived": None},
                ]
            },
            {"channel a failing: 404", "channel b failing in part: 1 of 2"},
        ),
    ],
)
def test_status_has_a_row_for_each_thing_that_needs_attention(priomon, monkeypatch, fields, rows):
    def read_rows(response):
        monkeypatch.setattr(Client, "request", lambda *_: response)
        return {" ".join(line.split()) for line in priomon("status").output.splitlines()}

    usual = json.loads(priomon("status --json").output)
    assert read_rows(usual | fields) - read_rows(usual) == rows


def test_file_cannot_require_an_item_on_an_agent_that_is_too_old(priomon, tmp_path):
    (file := tmp_path / "cluster.yaml").write_text("required: {old: {container: web}}")
    assert "old cannot check this; upgrade it" in priomon(f"apply {file}").output
    assert priomon("require old").output.startswith("nothing is required on old; ")
