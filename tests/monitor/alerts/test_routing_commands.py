"""Tests the commands for filters, and the examples in the docs."""

import json
import re
import shlex
from pathlib import Path

import pytest

from tests.support.agent_server import run
from tests.support.programs import ALERTS, Cluster

PAGE = Path(__file__).parents[3] / "docs/guides/notifications.md"


@pytest.fixture
def cluster():
    with Cluster(ALERTS, notify=None) as cluster:
        cluster.start("me")
        cluster.start("db-1", tags="role=db")
        cluster.wait(3)
        yield cluster


@pytest.fixture
def priomon(cluster):
    """Return a function that runs a command line against the agent."""
    cluster.direct_commands_to("me")
    return lambda line: run(*shlex.split(line))


@pytest.mark.parametrize("heading", ["Routing", "Changing an address", "On a phone"])
def test_examples_in_the_docs_print_what_they_show(priomon, heading):
    section = PAGE.read_text("utf-8").partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    examples = re.findall(r"^\$ priomon (.*)\n((?:[^$`].*\n)*)", section, re.MULTILINE)
    assert examples
    for line, output in examples:
        result = priomon(line)
        assert (result.exit_code, result.output) == (0, output)


def test_filter_is_replaced_kept_and_cleared(priomon):
    def filter_after(arguments):
        (channel,) = json.loads(priomon(f"alerts notify {arguments} --json").stdout)
        return channel["filter"]

    assert filter_after("ntfy:a --rules down --rules away") == {"rules": ["down", "away"]}
    assert filter_after("ntfy --severity critical") == {"severity": ["critical"]}
    assert filter_after("ntfy:a") == filter_after("ntfy:b --replace ntfy") != {}
    assert filter_after("ntfy:b --all") == {}
    assert "matches no cluster-wide channel" in priomon("alerts notify pager --all").stderr
    assert priomon("alerts notify --severity critical").exit_code == 2


def test_typo_in_a_filter_gives_a_warning(priomon):
    warnings = priomon("alerts notify ntfy:a --rules disk_ful,check_* --subjects role=bd").stderr
    assert warnings.splitlines() == [
        "Warning: there is no rule disk_ful; did you mean disk_full?",
        "Warning: nothing is known by the name or tag role=bd; did you mean role=db?",
    ]


def test_route_uses_the_severity_of_the_machines_rule(priomon):
    priomon("alerts notify ntfy:a --severity critical")
    priomon("alerts rule memory_full critical --nodes role=db")
    priomon("alerts rule down off --nodes db-1")
    assert priomon("alerts test --rule memory_full --node db-1").exit_code == 0
    assert priomon("alerts test --rule memory_full --node me").exit_code == 1
    assert priomon("alerts test --rule memory_full --node me --severity critical").exit_code == 0
    off = priomon("alerts test --rule down --node db-1")
    assert (off.exit_code, off.stdout) == (1, "down for db-1 is off, so it would go nowhere\n")
    assert "rule: expected one of" in priomon("alerts test --rule donw").stderr


def test_doctor_names_the_alerts_that_go_nowhere(priomon, monkeypatch):
    monkeypatch.setattr("priomon_node.cli.doctor._check_reachability", lambda *_: ())
    assert "? Alerts go nowhere" in priomon("doctor").stdout
    priomon("alerts notify ntfy:a --severity warning")
    priomon("alerts notify ntfy:b --subjects role=db,shpo")
    report = priomon("doctor").stdout
    critical = "array_degraded, disk_defects, disk_full, down"
    assert f"? No channel gets these critical alerts about me: {critical}\n" in report
    assert "nothing is known by the name or tag shpo" in report
    priomon("alerts notify ntfy:b --severity critical")
    assert "✓ Every alert goes to at least one channel" in priomon("doctor").stdout
