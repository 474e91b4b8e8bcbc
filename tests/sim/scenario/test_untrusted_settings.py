"""Tests that untrusted overrides, such as orchestrator requests, cannot name files or code."""

from __future__ import annotations

from pathlib import Path

import pytest

from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError

SCENARIO = "nodes: 50\nduration: 20 s\nworkload: {kind: synthetic}\n"
FILES = """
nodes: 3
duration: 1 s
workload: {kind: trace, path: own.csv}
topology: {kind: file, path: own.csv}
network:
  latency: {kind: empirical, file: own.csv}
  links: [{from: node0, to: node1, latency: {kind: empirical, file: own.csv}}]
"""


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("workload.path", "token"),
        ("workload.path", "'token'"),
        ("workload.path", "nowhere"),
        ("workload", "{kind: trace, path: token}"),
        ("topology.path", "token"),
        ("network.latency", "{kind: empirical, file: token}"),
        ("network.links.0.latency.file", "token"),
        ("network.links", "[{from: node0, to: node1, latency: {kind: empirical, file: token}}]"),
    ],
)
def test_untrusted_override_cannot_name_a_file(tmp_path: Path, name: str, text: str) -> None:
    for file in ("own.csv", "token"):
        (tmp_path / file).write_text("8c0a63ba")
    path = tmp_path / "it.yaml"
    path.write_text(FILES)
    with pytest.raises(
        ScenarioError, match="a file can be named in the scenario file only"
    ) as error:
        load(path, [(name, text)], trusted=False)
    assert "there is none" not in str(error.value), "the error must not reveal which files exist"


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("gossip.strategy", "os:abort"),
        ("gossip", "{strategy: 'os:abort'}"),
        ("detection.detector", "os:abort"),
        ("filter", "os:abort"),
        ("metrics.cpu.filter", "os:abort"),
    ],
)
def test_untrusted_override_cannot_name_a_class(tmp_path: Path, name: str, text: str) -> None:
    path = tmp_path / "it.yaml"
    path.write_text(SCENARIO)
    assert "os:abort" in str(load(path, [(name, text)]))
    with pytest.raises(
        ScenarioError, match=r"\(MODULE:CLASS\) can be named in the scenario file only"
    ):
        load(path, [(name, text)], trusted=False)


def test_untrusted_override_can_set_other_strings(tmp_path: Path) -> None:
    path = tmp_path / "it.yaml"
    path.write_text(SCENARIO)
    given = [
        ("gossip.strategy", "scuttlebutt"),
        ("network.loss", "20%"),
        ("topology", "{kind: ring}"),
        ("description", "a 'b'"),
    ]
    assert load(path, given, trusted=False) == load(path, given)
