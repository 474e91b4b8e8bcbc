"""Live runs and their simulations, without agents: another simulation stands in for what they did."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from threading import Event
from typing import Any

import pytest

from priomon_lab.orchestrator import validation
from priomon_results.store import Store
from priomon_sim.runner.experiment import execute
from priomon_sim.scenario.document import Scenario, load

pytestmark = pytest.mark.usefixtures("empty_pictures")

SCENARIO = (
    "nodes: 3\nduration: 12 s\ngossip: {strategy: scuttlebutt}\nworkload: {kind: synthetic}\n"
)


def test_all_seeds_are_compared_whenever_the_start_of_each_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "brief.yaml"
    path.write_text(SCENARIO)
    starts = {1: 4.0, 2: 6.0}

    def as_if_live(
        scenario: Scenario, members: Any, store: Store, *more: Any
    ) -> tuple[int, dict[str, Any], None]:
        number, summary = execute(scenario, store, lambda now: None)
        with store.transaction() as connection:
            connection.execute("UPDATE run SET mode = 'live' WHERE id = ?", (number,))
        return number, summary | {"start_up": {"seconds": starts[scenario.seed]}}, None

    monkeypatch.setattr(validation, "execute_live", as_if_live)
    both = [load(path, [("seed", str(seed))]) for seed in starts]
    pairs, found = validation.validate(
        both,
        lambda _: nullcontext([]),
        tmp_path,
        lambda *_: nullcontext(lambda now: None),
        Event(),
        ["cluster"],
    )
    assert [twin["start_up"]["seconds"] for _, twin in pairs] == pytest.approx(
        [*starts.values()], abs=1
    )
    assert found.names == ("simulated", "live")
    assert [len(group) for group in found.groups] == [2, 2]
