"""The verb `why`: what one simulated node held of another at a time, and for which reasons."""

from __future__ import annotations

import json
from pathlib import Path

import click

from priomon_core.errors import SettingError
from priomon_sim.cli.options import JSON_OPTION, SCENARIO_ARGUMENT, SET_OPTION, parse_overrides


@click.command()
@SCENARIO_ARGUMENT
@click.argument("node")
@SET_OPTION
@click.option("--by", "observer", required=True, metavar="NODE", help="The node that is asked.")
@click.option(
    "--at", "when", metavar="TIME", help='Time of the run, such as "30 s". [default: its end]'
)
@click.option(
    "--seed", type=click.IntRange(min=0), help="Seed of the run. [default: the scenario's]"
)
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
    """Explain why another node considered NODE alive, suspect or dead in a run of SCENARIO.

    The run is a function of scenario and seed, so it is simply run again, up to that time.

    \b
    python -m priomon_sim why scenarios/partition.yaml node07 --by node12 --at "30 s"
    """
    from priomon_core.explain import explain_state as reasons_of
    from priomon_core.explain import format_explanation
    from priomon_sim.runner.build import build_simulation
    from priomon_sim.runner.experiment import run_to
    from priomon_sim.scenario.document import load
    from priomon_sim.scenario.units import DURATION

    chosen = load(
        scenario, parse_overrides(overrides if seed is None else (*overrides, f"seed={seed}"))
    )
    try:
        at = chosen.duration if when is None else int(DURATION.parse(when))
    except SettingError as error:
        raise SettingError(f"--at: {error}") from None
    if at > chosen.duration:
        raise SettingError(
            f"--at: found {when}, expected at most {DURATION.format(chosen.duration)}, "
            f"the end of {chosen.name}"
        )
    world = build_simulation(chosen)
    driver, names = world.driver, world.driver.generations.names
    for name in (node, observer):
        if name not in names:
            raise SettingError(
                f"{chosen.name}: there is no node {name!r}; expected a name from {min(names)} to "
                f"{max(names)}"
            )
    index = names.index(observer)
    run_to(world, at)
    watch = driver.nodes[index].detection
    if watch is None:
        raise SettingError(
            f"{chosen.name}: its nodes do not judge each other; set detection.detector, "
            "for example to swim"
        )
    if not driver.running[index]:
        raise SettingError(
            f"{observer} does not run at {DURATION.format(at)}; ask another node, "
            "or at another time"
        )
    identity_names = driver.generations.identity_names
    reasons = reasons_of(
        watch, identity_names[names.index(node)], driver.clocks.to_local(index, driver.now)
    )
    shown = dict(zip(identity_names, names, strict=True))
    for entry in (reasons, *reasons.get("accusers", ()), *reasons.get("contacts", ())):
        entry |= {
            key: shown.get(entry[key], entry[key]) for key in ("name", "path") if key in entry
        }
    click.echo(json.dumps(reasons) if as_json else "\n".join(format_explanation(reasons)))
