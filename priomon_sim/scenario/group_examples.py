"""Fits the examples in error messages to the user's own groups."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from priomon_sim.scenario.examples import find_example
from priomon_sim.scenario.groups import NAME, RESERVED_NAME
from priomon_sim.scenario.yaml_source import YamlPath

USUAL_COUNT = 4
USUAL_VALUES = {
    "latency": "80 ms",
    "loss": "3%",
    "line": "shared",
    "bandwidth": "10 Mbit/s",
    "upload": "1 Mbit/s",
    "nat": "each",
    "data": "2 GB/month",
    "metrics": {"cpu": "low"},
}


def fit_groups(path: YamlPath, written: object, groups: Mapping[str, Any]) -> dict[str, Any]:
    """Return a valid section `groups` with the user's group, and a usual value for `path` in it."""
    name, key = str(path[1] if path[1:] else next(iter(groups))), path[2] if path[2:] else ""
    group = groups.get(name)
    count = group.get("count") if isinstance(group, dict) else group
    is_usable = type(count) is int and 2 <= count <= 10_000  # even as the only group
    example: dict[str, Any] = {"count": count if is_usable else USUAL_COUNT}
    if key == "workload":
        example |= find_example(("workload", *path[3:]), written)
    elif key == "reaches":
        example["reaches"] = _fix_name(next((each for each in groups if each != name), name))
    elif key in USUAL_VALUES:
        example[key] = USUAL_VALUES[key]
    return {_fix_name(name): example}


def name_groups(example: str, groups: Sequence[str]) -> str:
    """Return an example with the user's groups, if there are any, in place of node0 and node1."""
    if not groups:
        return example
    names = {"node0": groups[0], "node1": groups[-1]}
    return re.sub(r"\bnode[01]\b", lambda match: _fix_name(names[match[0]]), example)


def _fix_name(name: str) -> str:
    """Return the closest valid name."""
    fixed = re.sub(r"[^a-z0-9_]+", "_", str(name).lower())
    if NAME.fullmatch(fixed) and not RESERVED_NAME.fullmatch(fixed):
        return fixed
    return f"group_{fixed}".rstrip("_")
