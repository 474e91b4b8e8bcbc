"""Copies the shipped scenarios at a size that runs in a moment.

Only the numbers of nodes, neighbours, seeds and sweep values shrink, and the timeline is
compressed. All other settings stay as shipped.
"""

import shutil

import yaml

from priomon_core import ROOT
from priomon_core.config import SECOND
from priomon_sim.scenario.units import DURATION
from tests.support.sim_cli import invoke

SHIPPED = ROOT / "scenarios"
SECONDS = 4
SHORT_SECONDS = 15  # such a scenario has no time to spare after the start of its protocol
MINIMAL = f"nodes: 3\nduration: {SECONDS} s\n"
DEGREE = 3
SIZES = (*range(4, 21), 50, 70, 100)
TIMELINE_KEYS = ("duration", "at", "lasts", "back_after", "after", "start", "within", "deadline")


def write_small_scenarios(folder):
    """Create `folder` with the smallest valid version of each scenario, and with minimal.yaml."""
    shutil.copytree(SHIPPED, folder)
    for file in folder.glob("*.yaml"):
        shipped = yaml.safe_load(file.read_text("utf-8"))
        seconds = DURATION.parse(shipped["duration"]) / SECOND
        brief = compress(shipped, SECONDS / seconds) if seconds > SHORT_SECONDS else shipped
        for key in brief.get("measure", {}).keys() & {"every", "spread_every"}:
            brief["measure"][key] = "1 s"
        for nodes in SIZES:  # a topology or a fault may need a certain number
            file.write_text(yaml.safe_dump(resize(brief, nodes), sort_keys=False), "utf-8")
            if (result := invoke("validate", file)).exit_code == 0:
                break
        assert result.exit_code == 0, result.output
    (folder / "minimal.yaml").write_text(MINIMAL)


def compress(value, factor, key=None):
    """Return settings in which the points and spans of the timeline are multiplied by `factor`."""
    if isinstance(value, dict):
        return {key: compress(each, factor, key) for key, each in value.items()}
    if isinstance(value, list):
        return [compress(each, factor) for each in value]
    if str(key).rpartition(".")[2] in TIMELINE_KEYS and value[0].isdigit():
        return f"{DURATION.parse(value) * factor / SECOND:.3f} s"
    return value


def resize(scenario, nodes):
    resized = scenario | {"nodes": nodes}
    if groups := scenario.get("groups"):
        count = {"count": -(-nodes // len(groups))}
        resized = scenario | {"groups": {name: group | count for name, group in groups.items()}}
    if "degree" in scenario.get("topology", {}):
        resized["topology"] = scenario["topology"] | {"degree": DEGREE}
    if sweep := scenario.get("sweep"):
        seeds = 2 if sweep.keys() == {"seeds"} else 1
        resized["sweep"] = thin_out(sweep, nodes) | {"seeds": seeds}
    return resized


def thin_out(sweep, nodes):
    """Return a sweep with one number of nodes, and at most two values on each other axis."""

    def shorten(path, values):
        if path == "nodes":
            return [nodes]
        if path == "topology.degree":
            return [DEGREE - 1, DEGREE]
        return values | {"points": 2} if isinstance(values, dict) else values[:2]

    thinned = dict(sweep)
    for kind in sweep.keys() & {"grid", "zip"}:
        thinned[kind] = {path: shorten(path, values) for path, values in sweep[kind].items()}
    if "either" in sweep:
        thinned["either"] = [thin_out(sweep["either"][0], nodes)]
    return thinned
