"""The subcommands invite, reload and status, against the HTTP API of a fake agent."""

import json
import shlex
from contextlib import closing
from hashlib import sha256
from http.client import HTTPConnection
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from priomon_core.state.identity import Address
from priomon_node.client.http_client import Client
from priomon_node.network.admissions import Admissions
from priomon_node.network.invitations import Invitations
from priomon_node.network.keys import Key, Keyring
from priomon_node.runtime.logs import Log
from priomon_node.state.directory import StateDirectory
from tests.support.agent_server import Service, run
from tests.support.fake_agent import FakeAgent
from tests.support.secret_files import write_secret

ADMIN = "admin-token-0123456789abcdef0123456789"


@pytest.fixture(scope="module")
def reloader():
    return SimpleNamespace(errors=[], warnings=[], restart_needed=[])


@pytest.fixture(scope="module")
def service(reloader):
    agent, keyring = FakeAgent(), Keyring((Key(b"k" * 32),))
    invitations = Invitations(agent, lambda: keyring, lambda: Address("0.0.0.0", 7946))
    parts = {
        "invitations": invitations,
        "admissions": Admissions(invitations, StateDirectory(None, Log("text", "error"))),
        "reload": lambda: reloader.errors,
        "reloader": reloader,
        "_announced_url": lambda: "http://10.0.0.1:7947",
    }
    with Service(agent, ADMIN, parts=parts).running() as running:
        yield running


@pytest.fixture
def priomon(service, tmp_path):
    options = ["--url", service.url, "--token-file", str(write_secret(tmp_path, ADMIN))]
    return lambda line: run(*shlex.split(line), *options)


def test_invitation_cannot_last_for_years(priomon):
    result = priomon("invite --for 1000d")
    assert result.exit_code != 0 and "at most" in result.output


def test_invitations_are_created_listed_and_revoked(priomon):
    first, second = priomon("invite"), priomon("invite --for 3d --uses 1")
    assert first.stdout.startswith("priomon join 10.0.0.1 ")
    assert "It works for 1 h and up to 10 machines." in first.stderr
    assert "It works for 3 days and one machine." in second.stderr
    listed = priomon("invite --list").output.splitlines()
    assert [line.partition(", ")[2] for line in listed] == [
        "used by 0 of 10 machines",
        "used by 0 of 1 machines",
    ]
    assert priomon("invite --end").output.startswith("revoked 2 of this machine")
    assert priomon("invite --end").output.startswith("revoked 0 of this machine")
    assert priomon("invite --list").output.startswith("this machine has no open invitation")


def test_wheel_is_served_only_to_the_holders_of_an_open_invitation(priomon, service):
    def download(path):
        with closing(HTTPConnection(urlsplit(service.url).netloc)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, f"sha256={sha256(response.read()).hexdigest()}"

    url = urlsplit(shlex.split(json.loads(priomon("invite --json").stdout)["install_line"])[3])
    assert download(url.path) == (200, url.fragment)
    assert download(url.path.replace("/install/", "/install/%C3%A4"))[0] == 404
    assert download(url.path.replace("/install/", "/install/0"))[0] == 404
    priomon("invite --end")
    assert download(url.path)[0] == 404


RESTART = "These changes need a restart (stop the agent and start it again): bind, name\n"


@pytest.mark.parametrize(
    ("state", "code", "stdout", "stderr"),
    [
        ({}, 0, "Settings reloaded.\n", ""),
        ({"warnings": ["odd"]}, 0, "Settings reloaded.\n", "Warning: odd\n"),
        ({"restart_needed": ["bind", "name"]}, 0, f"Settings reloaded.\n{RESTART}", ""),
        ({"errors": ["one", "two"]}, 1, "", "not reloaded: one; two\n"),
    ],
)
def test_reload_reports_errors_warnings_and_needed_restarts(
    priomon, reloader, monkeypatch, state, code, stdout, stderr
):
    for name, value in state.items():
        monkeypatch.setattr(reloader, name, value)
    result = priomon("reload")
    assert (result.exit_code, result.stdout) == (code, stdout)
    assert result.stderr.endswith(stderr)


@pytest.mark.parametrize(
    ("fields", "rows"),
    [
        (
            {"problems": [{"what": "forged", "cause": "", "peer": "a", "likely": "of a key"}]},
            {"problem: forged a, likely because of a key"},
        ),
        ({"unmeasured": [{"what": "gpu", "why": "no driver"}]}, {"not measured: gpu no driver"}),
        (
            {"checks": [{"name": "db", "state": "unknown", "reason": ""}]},
            {"check db has not run yet"},
        ),
        (
            {"failing": [{"part": "facts", "failures": 2, "reason": "bug"}]},
            {"failing: facts 2 times, bug"},
        ),
        ({"paths": {"a:1": "b:1"}}, {"path to a:1 b:1"}),
        ({"slow_lines": [{"node": "a", "bottleneck": False}]}, set()),
        (
            {"keys": [{"id": "a", "opened_seconds": None}, {"id": "b", "opened_seconds": 2}]},
            {"key a decrypted no datagram yet", "key b decrypted a datagram 2.0 s ago"},
        ),
    ],
)
def test_status_has_a_row_for_each_thing_that_needs_attention(priomon, monkeypatch, fields, rows):
    def read_rows(response):
        monkeypatch.setattr(Client, "request", lambda *_: response)
        return {" ".join(line.split()) for line in priomon("status").output.splitlines()}

    usual = json.loads(priomon("status --json").output)
    assert read_rows(usual | fields) - read_rows(usual) == rows


def test_status_warns_of_saving_beside_a_budget_that_is_too_small(priomon, monkeypatch):
    response = json.loads(priomon("status --json").output)
    response["data"] |= {"budget_bytes": 10**6, "smallest_bytes": 12 * 10**6, "saving": "Why."}
    monkeypatch.setattr(Client, "request", lambda *_: response)
    text = " ".join(priomon("status").output.split())
    assert "saving the data budget is used too fast. Why." in text
    assert "give it at least --data 12MB/month" in text
