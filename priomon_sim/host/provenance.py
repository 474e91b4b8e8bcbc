"""Says where a result came from: the scenario, the code and the machine.

Results identify the code by a hash of its source, because a git commit does not cover uncommitted
changes.
"""

import os
import platform
import subprocess
from collections.abc import Sequence
from functools import cache
from hashlib import blake2b
from importlib.metadata import version
from pathlib import Path
from typing import Literal

from priomon_core import IS_COMPILED, __version__
from priomon_results.schema import RunHeader
from priomon_sim.host.string_hashes import MACHINE_KEY, OWN_SEED
from priomon_sim.scenario.document import Scenario

PACKAGES = ("priomon_core", "priomon_sim", "priomon_results")  # the code that results depend on
LIBRARIES = ("numpy", "simpy", "networkx")


def run_header(scenario: Scenario, mode: Literal["sim", "live"], notes: Sequence[str]) -> RunHeader:
    """Return the metadata that is stored when a run starts."""
    return RunHeader(
        mode=mode,
        scenario=scenario.name,
        scenario_hash=scenario.hash,
        seed=scenario.seed,
        code_version=code_version(),
        strategy=scenario.gossip.strategy,
        nodes=scenario.nodes,
        parameters=scenario.dump(),
        machine=machine_info(),
        inputs=scenario.hash_inputs(),
        notes=notes,
    )


@cache
def code_version() -> str:
    """Return the release number plus a hash of the source, which changes with every edit."""
    root = Path(__file__).parents[2]
    digest = blake2b(digest_size=4)
    for package in PACKAGES:
        for path in sorted((root / package).rglob("*.py")):
            digest.update(path.read_bytes())
    return f"{__version__}+{digest.hexdigest()}"


@cache
def _git_commit() -> str:
    """Return the checkout's commit, with "-dirty" if it has changes, or "" outside a checkout."""
    root = Path(__file__).parents[2]
    if not (root / ".git").exists():
        return ""
    command = ["git", "describe", "--always", "--dirty", "--abbrev=12", "--exclude=*"]
    try:
        result = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=5)
    except OSError, subprocess.SubprocessError:
        return ""
    return result.stdout.strip()


def machine_info() -> dict[str, str]:
    """Describe the machine, the interpreter and the libraries that results may depend on."""
    info = {
        "system": f"{platform.system()} {platform.release()} {platform.machine()}",
        "processors": str(os.cpu_count()),
        "python": platform.python_version(),
        "core": "compiled" if IS_COMPILED else "plain Python",
        MACHINE_KEY: OWN_SEED,
    }
    commit = _git_commit()
    if commit:
        info["commit"] = commit
    return info | _read_library_versions()


@cache
def _read_library_versions() -> dict[str, str]:
    return {name: version(name) for name in LIBRARIES}
