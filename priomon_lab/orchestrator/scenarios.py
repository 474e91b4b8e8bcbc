"""Lists the scenarios in a folder: what each is about, and why agents cannot run some."""

from __future__ import annotations

from difflib import get_close_matches
from pathlib import Path
from typing import Any

from priomon_core.errors import PriomonError
from priomon_lab.orchestrator.archive import NotFoundError
from priomon_lab.orchestrator.live import check_live_scenario
from priomon_lab.orchestrator.validation import expand_seeds
from priomon_sim.scenario.document import load


def list_scenarios(folder: Path) -> list[dict[str, Any]]:
    """All scenarios in `folder`, {name, description, nodes, seconds, seed, seeds, problem}:
    runnable ones first, by size.

    `problem` is None if real agents can run it, else why they cannot.
    """
    return sorted(
        map(_choice, folder.glob("*.yaml")),
        key=lambda choice: (choice["problem"] is not None, choice["nodes"], choice["name"]),
    )


def find_scenario(folder: Path, name: str) -> Path:
    """The file of the scenario called `name`, which is sought among the files there are.

    Raises `NotFoundError`.
    """
    files = {path.stem: path for path in folder.glob("*.yaml")}
    if name in files:
        return files[name]
    near = get_close_matches(name, files, 1)
    hint = (
        f"did you mean {near[0]!r}?" if near else f"there are {', '.join(sorted(files)) or 'none'}"
    )
    raise NotFoundError(f"there is no scenario {name!r} in {folder}; {hint}")


def _choice(path: Path) -> dict[str, Any]:
    found = {
        "name": path.stem,
        "description": "",
        "nodes": 0,
        "seconds": 0.0,
        "seed": 0,
        "seeds": 1,
        "problem": None,
    }
    try:
        scenario = load(path)
        found |= {
            "description": scenario.description,
            "nodes": scenario.nodes,
            "seconds": scenario.duration / 1e9,
            "seed": scenario.seed,
        }
        found["seeds"] = len(expand_seeds(scenario))
        check_live_scenario(scenario)
    except PriomonError as error:
        found["problem"] = str(error)
    return found
