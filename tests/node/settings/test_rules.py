"""Tests the key `alerts` of a settings file."""

from __future__ import annotations

from pathlib import Path

import pytest

from priomon_node.settings.agent import load
from priomon_node.settings.rules import BUILT_IN_RULES, Rule
from priomon_node.settings.values import SettingsError, collect_warnings

FILE = """
metrics:
  queue: {unit: jobs, bound: 5, file: queue}
alerts:
  memory_full: {above: 90, for: 10m}
  disk_filling: off
  down:
    - {nodes: laptop-*, severity: off}
    - {nodes: "db-*, web-*", advice: Call Ann.}
  long_queue: {metric: queue, above: 100, within: 2h, severity: critical, nodes: [a, b]}
"""


def rules(folder: Path, text: str) -> tuple[Rule, ...]:
    file = folder / "agent.yaml"
    file.write_text(text)
    return load({}, {}, file)[0].alerts


def test_settings_can_modify_disable_and_add_rules(tmp_path: Path) -> None:
    found = rules(tmp_path, FILE)
    assert found == (
        Rule("memory_full", "warning", 600, "memory", above=90),
        Rule("disk_filling", "off", 600, "storage", above=100, within=12 * 3600),
        Rule("down", "off", nodes=("laptop-*",)),
        Rule("down", "critical", nodes=("db-*", "web-*"), advice="Call Ann."),
        Rule("long_queue", "critical", metric="queue", above=100, within=7200, nodes=("a", "b")),
        *BUILT_IN_RULES,
    )


@pytest.mark.parametrize(
    ("line", "what"),
    [
        (
            "down: {for: soon}",
            "alerts.down.for: expected a time such as 90s, 10m, 2h or 1d, found 'soon'",
        ),
        ("down: {fro: 1m}", "alerts.down.fro: there is no such key; did you mean for?"),
        (
            "down: {above: 1}",
            "alerts.down: above: this rule has no threshold; "
            "it accepts only the keys `for`, `nodes`, `severity` and `advice`",
        ),
        ("down: maybe", "alerts.down: expected critical, warning or off, found 'maybe'"),
        ("dwon: off", "alerts.dwon: there is no such rule; did you mean down?"),
        (
            "hot: {metric: cpu}",
            "alerts.hot: above: a custom rule needs `metric`, and `above` or `below`",
        ),
        ("hot: {metric: cpu, below: 5, within: 1h}", "alerts.hot: above: `within` needs `above`"),
        (
            "Hot day: {metric: cpu, above: 5}",
            "alerts.Hot day: rule: expected a name of up to 40 lowercase letters",
        ),
        (
            "hot: {metric: cpux, above: 5}",
            "alerts: hot: there is no metric cpux; did you mean cpu?",
        ),
    ],
)
def test_invalid_rule_is_reported_with_its_location(tmp_path: Path, line: str, what: str) -> None:
    with pytest.raises(SettingsError) as caught:
        rules(tmp_path, f"alerts:\n  {line}\n")
    (problem,) = caught.value.problems
    location, _, reason = problem.partition(": ")
    assert location in (f"{tmp_path}/agent.yaml:1", f"{tmp_path}/agent.yaml:2")
    assert reason.startswith(what)


def test_rule_that_can_never_fire_causes_a_warning(tmp_path: Path) -> None:
    warnings: list[str] = []
    found = collect_warnings(
        lambda: rules(
            tmp_path, "alerts: {disk_full: {above: 950}, busy: {metric: queue, above: 950}}"
        ),
        warnings.append,
    )
    assert [rule.above for rule in found[:2]] == [950, 950]
    assert warnings == [
        (
            f"{tmp_path}/agent.yaml:1: alerts.disk_full.above: storage is never above 100%, "
            "so this rule never fires; use off to disable it"
        )
    ]
