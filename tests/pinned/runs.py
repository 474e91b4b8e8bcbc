"""A few whole simulations whose results are pinned, so that no change to them goes unnoticed.

`python -m tests.pinned.runs` stores their current results in runs.txt. The runs avoid default
values, because a setting that is ignored would otherwise change nothing.
"""

from pathlib import Path

import yaml

import priomon_sim as sim

FILE = Path(__file__).with_suffix(".txt")
SCENARIOS = yaml.safe_load(FILE.with_suffix(".yaml").read_text("utf-8"))
UNREPEATABLE_KEYS = {"wall_seconds"}


def describe_run(name):
    """Run a scenario, and return one line for each value of its summary."""
    summary = sim.run(quiet=True, **SCENARIOS[name]).summary
    return list(_flatten(name, summary))


def _flatten(path, value):
    if isinstance(value, dict):
        for key in sorted(value.keys() - UNREPEATABLE_KEYS):
            yield from _flatten(f"{path}.{key}", value[key])
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _flatten(f"{path}.{index}", item)
    elif isinstance(value, float):
        yield f"{path} = {value:.6g}"  # the last digits of numpy's sums depend on the processor
    else:
        yield f"{path} = {value}"


if __name__ == "__main__":
    lines = [line for name in SCENARIOS for line in describe_run(name)]
    FILE.write_text("\n".join(lines) + "\n", "utf-8")
