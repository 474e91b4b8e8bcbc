"""Tests for `priomon check`, against a cluster in virtual time."""

import json
import time

import pytest

from priomon_monitor.checks import commands as check_command
from priomon_node.probes.result import Cause, Certificate
from tests.monitor.checks.checking import CheckingCluster
from tests.support.agent_server import run
from tests.support.programs import (
    HEARTBEATS,
)

URL = "https://shop.example/"


@pytest.fixture
def cluster():
    with CheckingCluster(HEARTBEATS) as cluster:
        cluster.start("n0", "n1")
        cluster.internet.add_site("shop.example")
        cluster.wait(3)
        cluster.direct_commands_to("n0")
        yield cluster


def check(*arguments, given=None):
    result = run("check", *arguments, given=given)
    assert result.exit_code == 0, result.output
    return result.stdout


def lines_of(output):
    return [" ".join(line.split()) for line in output.splitlines()]


def states():
    return {row["name"]: row["state"] for row in json.loads(check("--json"))["checks"]}


def test_add_shows_what_each_machine_saw(cluster):
    cluster.internet.sites["shop.example"].failures_by_machine["n1"] = Cause.STATUS
    results = ["✓ n0 up 100 ms", "✗ n1 down: HTTP 502 -"]
    added = lines_of(check("add", URL, "--name", "shop", "--every", "30s"))
    assert (added[0], added[2], added[-2:]) == ("added shop", f"{URL}, every 30 s", results)
    assert lines_of(check("show", "shop"))[-2:] == results


@pytest.fixture
def on_terminal(monkeypatch):
    monkeypatch.setattr(check_command, "is_interactive", lambda: True)


@pytest.mark.usefixtures("on_terminal")
@pytest.mark.parametrize(
    ("options", "answer", "names"), [([], "n", []), ([], "y", ["dv"]), (["--yes"], "", ["dv"])]
)
def test_check_that_fails_everywhere_is_saved_only_if_confirmed(cluster, options, answer, names):
    cluster.internet.add_site("dv").failure = Cause.UNKNOWN_HOST
    result = run("check", "add", "dv:5432", "--name", "dv", *options, given=f"{answer}\n")
    assert "the name dv does not exist" in result.stdout
    assert (result.exit_code, list(states())) == (0 if names else 1, names)


@pytest.mark.usefixtures("on_terminal")
def test_declined_replacement_keeps_the_previous_check_and_sends_nothing(cluster):
    cluster.internet.sites["shop.example"].failures_by_machine["n1"] = Cause.STATUS
    assert check("add", URL, "--name", "shop").startswith("added shop")
    cluster.internet.add_site("dv").failure = Cause.UNKNOWN_HOST
    run("check", "add", "dv:5432", "--name", "shop", "--replace", given="n\n")
    cluster.wait(40)
    assert (cluster.row("shop")["target"], cluster.check_alerts) == (URL, [])
    assert check("add", f"{URL}a", "--name", "shop", "--replace").startswith("replaced shop")


def test_long_reason_and_the_certificate_are_shown_in_full(cluster):
    host = f"{'a' * 60}.example"
    site = cluster.internet.add_site(host)
    site.certificate = Certificate(host, 0, time.time() + 10.2 * 86_400)
    output = check("add", f"https://{host}/")
    assert output.count(site.certificate.describe_expiry(time.time())) == 3
    assert "…" not in output and output.endswith("the certificate expires in 10 days\n")


def test_check_of_localhost_says_why_it_has_no_result(cluster):
    cluster.internet.add_site("localhost").address = "127.0.0.1"
    result = run("check", "add", "localhost:8080")
    assert "check_networks does not include this loopback address" in result.stdout
    assert "each machine would probe its own localhost" in result.stderr


def test_check_is_listed_paused_resumed_and_removed(cluster):
    assert "there are no checks" in check()
    check("add", "-", "--name", "shop", given=f"{URL}\n")
    assert lines_of(check("list"))[1].startswith("shop up ✓✓ 100 ms")
    check("pause", "shop")
    assert states() == {"shop": "paused"}
    check("resume", "shop")
    cluster.wait(3)
    assert states() == {"shop": "up"}
    assert check("remove", "shop") == "removed shop\n"
    assert states() == {}


def test_set_changes_and_resets_single_options(cluster):
    check("add", URL, "--name", "shop", "--every", "30s", "--group", "Sales", "--status", "200")
    shown = check("set", "shop", "--depends-on", "n0,n1", "--depends-on", "n1", "--public", "Shop")
    assert lines_of(shown)[2:6] == [
        f"{URL}, every 30 s",
        "depends on n0, n1",
        "in the group Sales",
        "on the status page as Shop",
    ]
    check("set", "shop", "--depends-on", "", "--public", "", "--status", "", "--target", f"{URL}a")
    exported = cluster.any_service.catalog.get("shop").to_fields()
    assert exported == {"target": f"{URL}a", "every": "30s", "group": "Sales"}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_headers_are_read_from_a_file_and_changed_one_by_one(cluster, tmp_path, encoding):
    file = tmp_path / "headers.txt"
    file.write_text("X-Key: old\r\n\r\nX-Team: a:b\r\n", encoding, newline="")
    check("add", URL, "--name", "api", "--header", f"@{file}", "-H", "Accept: text/json")
    check("set", "api", "-H", "@-", "-H", "accept:", given="x-key: new\n")
    catalog = cluster.any_service.catalog
    assert catalog.get("api").options.headers == (("x-key", "new"), ("X-Team", "a:b"))
    check("set", "api", "-H", "")
    assert not catalog.get("api").options.headers


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (["add", "nas"], "say how to check nas"),
        (["add", URL, "--every", "1s"], "every: expected 10s to 1d"),
        (["set", "shop"], "expected an option to change"),
        (["add", URL, "-H", "@missing.txt"], "Could not open file 'missing.txt'"),
        (["show", "shop"], "there is no check named 'shop'"),
        (["remove", URL], "expected the name of a check"),
        ([URL], "priomon check add TARGET"),
    ],
)
def test_mistake_gives_a_clear_error(cluster, arguments, problem):
    result = run("check", *arguments)
    assert result.exit_code in (1, 2)
    assert problem in result.stderr
