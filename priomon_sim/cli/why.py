"""The subcommand `why`, which explains a simulated node's view of another node's state."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

import click

from priomon_core.errors import SettingError
from priomon_sim.cli.compile import compile_if_quicker
from priomon_sim.cli.options import (
    JSON_OPTION,
    SCENARIO_ARGUMENT,
    SEED_OPTION,
    SET_OPTION,
    parse_overrides,
)

if TYPE_CHECKING:
    from priomon_sim.scenario.document import Scenario


@click.command()
@SCENARIO_ARGUMENT
@click.argument("node")
@SET_OPTION
@click.option(
    "--by", "observer", required=True, metavar="NODE", help="Node whose view is explained."
)
@click.option(
    "--at",
    "when",
    metavar="TIME",
    help='Virtual time, such as "30 s". [default: the end of the run]',
)
@SEED_OPTION
@JSON_OPTION
def why(
    scenario: Path,
    node: str,
    overrides: tuple[str, ...],
    observer: str,
    when: str | None,
    seed: int | None,
    as_json: bool,
) -> None:
    """Explain why a node was considered alive, suspect or dead.

    Runs are deterministic, so SCENARIO is simply run again up to the given time.

    \b
    python -m priomon_sim why scenarios/partition.yaml node07 --by node12 --at "30 s"
    """
    from priomon_core.failure.explain import explain_state, format_explanation
    from priomon_sim.runner.build import build_simulation
    from priomon_sim.runner.experiment import run_to
    from priomon_sim.runner.global_state import apply_shared_state
    from priomon_sim.runner.progress import print_notes
    from priomon_sim.scenario.document import load
    from priomon_sim.scenario.units import DURATION

    loaded = load(scenario, parse_overrides(overrides, seed))
    time = _parse_time(when, loaded)
    compile_if_quicker(loaded)
    click.get_current_context().with_resource(apply_shared_state(loaded))
    simulation = build_simulation(loaded)
    print_notes(simulation.plan.notes, as_json)
    driver = simulation.driver
    names = driver.generations.names
    for name in (node, observer):
        if name not in names:
            raise SettingError(
                f"{loaded.name}: there is no node {name!r}; expected a name from {min(names)} to "
                f"{max(names)}"
            )
    observer_index = names.index(observer)
    run_to(simulation, time)
    detection = driver.nodes[observer_index].detection
    if detection is None:
        raise SettingError(
            f"{loaded.name}: failure detection is off; set detection.detector, for example to swim"
        )
    if not driver.running[observer_index]:
        raise SettingError(
            f"{observer} is down at {DURATION.format(time)}; choose another node or time"
        )

    # The protocol's node names can differ from the scenario's, for example in an imported graph.
    protocol_names = driver.generations.identity_names
    local_time = driver.clocks.to_local(observer_index, driver.now)
    explanation = explain_state(detection, protocol_names[names.index(node)], local_time)
    scenario_names = dict(zip(protocol_names, names, strict=True))
    entries = [explanation, *explanation.get("accusers", ()), *explanation.get("contacts", ())]
    for entry in entries:
        for key in ("name", "path", "rule"):
            if key in entry:
                entry[key] = " ".join(scenario_names.get(word, word) for word in entry[key].split())

    if as_json:
        click.echo(json.dumps(explanation))
    else:
        click.echo("\n".join(format_explanation(explanation)))


def _parse_time(text: str | None, scenario: Scenario) -> int:
    """Return the value of `--at` in nanoseconds.

    Raises `SettingError` if the value is invalid or later than the end of the run.
    """
    from priomon_sim.scenario.units import DURATION

    if text is None:
        return scenario.duration
    try:
        time = int(DURATION.parse(text))
    except SettingError as error:
        raise SettingError(f"--at: {error}") from None
    if time > scenario.duration:
        raise SettingError(
            f"--at: found {text}, expected at most {DURATION.format(scenario.duration)}, "
            f"the duration of {scenario.name}"
        )
    return time
