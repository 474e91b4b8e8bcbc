"""Parameters that a protocol declares, on each of the three levels."""

from __future__ import annotations

from typing import Literal

import pytest

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_sim.scenario.document import load
from tests.support import bare


class Declarations:
    view: int = sim.parameter(20, ge=1)
    timeout: sim.Seconds = sim.parameter("300 ms", gt=0)
    chance: sim.Share = sim.parameter("10%")
    payload: sim.Size = sim.parameter("1 kB")
    mode: Literal["push", "pull"] = sim.parameter("push")
    copy = sim.parameter(False)

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.at_start = self.view, self.timeout, self.chance, self.payload, self.mode, self.copy

    def begin(self, *arguments):
        self.record_value("view", self.view)


class Full(Declarations, sim.Protocol):
    pass


class Lean(Full):
    has_replica = False


class Arrays(Declarations, sim.ArrayProtocol):
    pass


class Patient(Lean):
    timeout = "1 min"


class BadDefault(Lean):
    view = 0


class BadName(Arrays):
    size = sim.parameter(3)


def values_in_run(protocol, **parameters):
    gossip = {"strategy": protocol, "parameters": parameters}
    state = bare.run(nodes=2, duration=1, gossip=gossip, keep_state=True, quiet=True).state
    return (state if protocol is Arrays else state[0]).at_start


@pytest.mark.parametrize("protocol", [Full, Lean, Arrays])
def test_values_are_parsed_and_apply_to_one_run_only(protocol):
    given = {"view": "5", "timeout": "2 s", "chance": "50%", "mode": "Pull", "copy": True}
    assert values_in_run(protocol, **given) == (5, 2, 0.5, 1000, "pull", True)
    assert values_in_run(protocol) == (20, 0.3, 0.1, 1000, "push", False)


def test_subclass_changes_a_default_by_assignment():
    assert Lean.timeout == 0.3
    assert values_in_run(Patient)[1] == 60
    assert values_in_run(Patient, timeout=2)[1] == 2


@pytest.mark.parametrize(
    ("protocol", "parameters", "message"),
    [
        (Lean, {"veiw": 3}, r"parameters\.veiw: unknown parameter .* did you mean .?view"),
        (Lean, {"view": 0}, r"parameters\.view: found 0, expected at least 1"),
        (Lean, {"view": 2.5}, "expected a whole number"),
        (Lean, {"timeout": "3 kB"}, "expected a duration"),
        (Lean, {"timeout": "0 s"}, "expected more than 0"),
        (Lean, {"mode": "both"}, "expected 'push' or 'pull'"),
        ("tree", {"view": 3}, "declares no parameters"),
        ("nowhere:Mine", {"view": 3}, "cannot be loaded"),
        (BadDefault, {}, "BadDefault.view: the default 0 is invalid"),
        (BadName, {}, "BadName.size: the simulator uses this name"),
    ],
)
def test_mistakes_are_named(protocol, parameters, message):
    with pytest.raises(PriomonError, match=message):
        values_in_run(protocol, **parameters)


def test_hash_and_dump_follow_the_value_and_not_its_spelling(tmp_path):
    file = tmp_path / "mine.yaml"
    file.write_text(f"{{nodes: 2, duration: 1 s, gossip: {{strategy: '{__name__}:Lean'}}}}")
    first, same, other = (
        load(file, [("gossip.parameters.timeout", text)]) for text in ("500 ms", "0.5", "1 s")
    )
    assert first.hash == same.hash != other.hash
    assert same.dump()["gossip"]["parameters"] == {"timeout": "500 ms"}
    assert "parameters" not in load(file).dump()["gossip"]


def test_sweep_varies_a_parameter():
    grid = {"gossip.parameters.view": [3, 7]}
    sweep = sim.sweep(
        nodes=2, duration=1, gossip={"strategy": Lean}, grid=grid, seeds=1, quiet=True
    )
    assert list(sweep.runs["view max"]) == [3, 7]


def test_missing_module_is_reported_instead_of_its_step():
    with pytest.raises(PriomonError, match=r"gossip\.strategy: nowhere:Mine cannot be loaded"):
        sim.load(nodes=2, duration=1, gossip={"strategy": "nowhere:Mine", "step": "10 ms"})
