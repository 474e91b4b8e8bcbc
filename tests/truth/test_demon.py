"""Tests that the `demon` strategy sends as many bytes as the real prototype did."""

from pathlib import Path

import pytest

from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import load

SCENARIO = """
nodes: {nodes}
duration: 60 s
defaults: simulator
filter: none
gossip: {{strategy: demon, fanout: {fanout}, period: {round_seconds} s}}
workload: {{kind: synthetic}}
start: known
"""


@pytest.mark.reference("seed_traffic.csv")
def test_simulated_demon_traffic_matches_measurements_of_the_prototype(
    row: dict[str, str], tmp_path: Path
) -> None:
    path = tmp_path / "demon.yaml"
    path.write_text(SCENARIO.format(**row))
    scenario = load(path)
    driver = build_simulation(scenario).driver
    driver.clock.run_to(scenario.duration)
    sent = sum(driver.traffic.bytes_sent) / scenario.nodes / (scenario.duration / 1e9)
    print(
        (
            f"\n{row['nodes']} nodes: {sent:,.0f} B/s, measured "
            f"{row['bytes_sent_per_node_per_second']}"
        ),
        end="",
    )
    assert sent == pytest.approx(float(row["bytes_sent_per_node_per_second"]), rel=0.1)
