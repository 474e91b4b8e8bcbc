"""Tells the libraries of an agent from those of the simulator.

A usual installation requires the libraries of the extra `sim` even without that extra; see
setup.py. The copies that an agent makes of itself leave them out.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from importlib.metadata import Distribution, distributions

NAME = re.compile(r"[\w.-]+")
EXTRA = re.compile(r"""extra\s*==\s*["']([^"']+)""")


def list_agent_requirements(priomon: Distribution) -> list[str]:
    """Return PrioMon's requirements, with the simulator's libraries only in their extra."""
    simulator = _list_required(priomon, "sim")
    return [line for line in priomon.requires or () if _extra(line) or _name(line) not in simulator]


def list_simulator_entries(priomon: Distribution, folders: list[str]) -> set[str]:
    """Return the names in these site-packages folders that were installed only for simulations."""
    installed = {_name(each.name): each for each in distributions(path=folders) if each.name}
    installed.pop("priomon", None)
    required, simulator = _list_required(priomon), _list_required(priomon, "sim")
    candidates = _add_dependencies(required & simulator, installed)
    # The user may have installed other packages for custom metrics.
    others = installed.keys() - candidates
    kept = _add_dependencies((required - simulator) | others, installed)

    def list_entries(names: set[str]) -> set[str]:
        return {file.parts[0] for name in names for file in installed[name].files or ()}

    return list_entries(candidates - kept) - list_entries(kept)


def _add_dependencies(names: Iterable[str], installed: Mapping[str, Distribution]) -> set[str]:
    """Return the installed packages among `names`, and all that they depend on."""
    found: set[str] = set()
    pending = list(names)
    while pending:
        name = pending.pop()
        if name in installed and name not in found:
            found.add(name)
            pending += _list_required(installed[name])
    return found


def _list_required(package: Distribution, extra: str | None = None) -> set[str]:
    return {_name(line) for line in package.requires or () if _extra(line) == extra}


def _name(requirement: str) -> str:
    """Return the name of a required package, normalised as in PEP 503."""
    return re.sub(r"[-_.]+", "-", NAME.findall(requirement)[0]).lower()


def _extra(requirement: str) -> str | None:
    match = EXTRA.search(requirement)
    return match[1] if match else None
