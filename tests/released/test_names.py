"""Every name that a release offered works with today's code, or a sentence says what took its
place.
"""

from __future__ import annotations

import inspect
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Collection, Iterable, Iterator
from configparser import ConfigParser
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Any

import click
import pytest
import yaml
from packaging.version import Version

from priomon_core import __version__
from priomon_core.compat.aliases import REPLACED_NAMES
from priomon_node.settings import deprecated
from priomon_results.measure.catalog import resolve_measure_name
from tests.released import offer
from tests.released.make import HERE, ROOT, facts, fingerprint, free_ports, told_by_agents
from tests.released.test_files import RELEASES, Here

SETUP = ConfigParser()
SETUP.read(ROOT / "setup.cfg")


@pytest.fixture(scope="module", params=RELEASES, ids=[folder.name for folder in RELEASES])
def names(request: pytest.FixtureRequest) -> offer.Json:
    found: offer.Json = yaml.safe_load((request.param / "names.yaml").read_text("utf-8"))
    return found


@pytest.fixture(scope="module")
def today() -> offer.Json:
    return offer.offer(ROOT)


def lacking(names: Iterable[str], found: Collection[str]) -> list[str]:
    return [name for name in names if name not in found]


def test_every_way_to_install_and_start_is_there(names: offer.Json) -> None:
    commands = [
        line.partition("=")[0].strip()
        for line in SETUP["options.entry_points"]["console_scripts"].split("\n")
        if line
    ]
    assert lacking(names["commands"], commands) == []
    assert lacking(names["extras"], SETUP["options.extras_require"]) == []


def test_every_verb_takes_the_same_options(names: offer.Json) -> None:
    def command(words: str) -> click.Command | None:
        program, *verbs = words.split()
        found: click.Command | None = offer.program(program)
        for verb in verbs:
            assert isinstance(found, click.Group)
            found = found.get_command(click.Context(found), verb)
        return found

    missing = {}
    for words, options in names["verbs"].items():
        if (found := command(words)) is None:
            missing[words] = ["the whole verb"]
        elif lost := lacking(options, offer.options(found)):
            missing[words] = lost
    assert missing == {}


def test_every_setting_and_variable_is_known(names: offer.Json, today: offer.Json) -> None:
    assert lacking(names["settings"], {*today["settings"], *deprecated.SETTINGS}) == []
    former_variables = {f"PRIOMON_{name.upper()}" for name in deprecated.SETTINGS}
    assert lacking(names["variables"], {*today["variables"], *former_variables}) == []


def test_every_key_of_a_scenario_is_known(names: offer.Json, today: offer.Json) -> None:
    assert lacking(names["scenario"], today["scenario"]) == []


def test_every_measure_is_found(names: offer.Json, today: offer.Json) -> None:
    for measure in names["measures"]:
        assert resolve_measure_name(measure, today["measures"])


@pytest.mark.filterwarnings("ignore:.* has moved to :DeprecationWarning")
def test_every_documented_python_name_can_be_imported(names: offer.Json) -> None:
    missing = {}
    for name, arguments in names["python"].items():
        try:
            found = imported(name)
        except (ImportError, AttributeError) as error:
            now = REPLACED_NAMES.get(name)
            if now is None or now not in str(error) or imported(now) is None:
                missing[name] = str(error)
        else:
            with suppress(ValueError):  # compiled code tells no signature
                taken = inspect.signature(found).parameters if arguments else {}
                if not any(one.kind is one.VAR_KEYWORD for one in taken.values()) and (
                    lost := lacking(arguments, taken)
                ):
                    missing[name] = f"takes no {lost}"
    assert missing == {}


IMPORT_ALL = """
import sys, yaml
removed = yaml.safe_load(sys.stdin)
for module, names in yaml.safe_load(open(sys.argv[1])).items():
    statements = [f"from {module} import {name}" for name in names if name not in removed.get(module, ())]
    if module not in removed:
        statements.append(f"import {module}")
    for statement in statements:
        try:
            exec(statement, {})
        except ImportError as error:
            print(f"{statement}: {error}")
"""


@pytest.mark.parametrize(
    "listing", sorted(HERE.glob("*/public.yaml")), ids=lambda listing: listing.parent.name
)
def test_every_public_name_imports_from_its_old_path(listing: Path) -> None:
    """If this fails, add the name to priomon_core/compat/aliases.py."""
    removed = (
        (HERE / "removed-in-0.2.yaml").read_text("utf-8")
        if listing.parent.name == "c2fceb0"
        else "{}"
    )
    # Compiled modules hide their C functions and constants.
    plain_python = os.environ | {"PRIOMON_PURE": "1"}
    command = [sys.executable, "-c", IMPORT_ALL, str(listing)]
    done = subprocess.run(
        command, input=removed, env=plain_python, stdout=subprocess.PIPE, text=True, check=True
    )
    assert done.stdout.splitlines() == []


def imported(name: str) -> Any:
    """A module, or what is in one."""
    try:
        return import_module(name)
    except ModuleNotFoundError:
        module, _, attribute = name.rpartition(".")
        if not module:
            raise
        return getattr(imported(module), attribute)


@pytest.fixture(scope="module")
def told(today: offer.Json, tmp_path_factory: pytest.TempPathFactory) -> Iterator[offer.Json]:
    """What today's agents tell where all releases are asked."""
    folder, newest = tmp_path_factory.mktemp("agents"), RELEASES[-1]
    # With an invitation and a history, which have something to tell then.
    shutil.copytree(newest / "state", folder / "db-1")
    late = int(time.time()) - facts(newest)["made"]
    asked = {
        path
        for release in RELEASES
        for path in yaml.safe_load((release / "names.yaml").read_text())["answers"]
    }
    yield told_by_agents(Here(newest, folder), free_ports(6), today["verbs"], asked, late)


def test_every_answer_of_an_agent_has_its_keys(names: offer.Json, told: offer.Json) -> None:
    missing = {}
    for path, keys in names["answers"].items():
        place = path.partition(" ")[2]
        if not isinstance(deprecated.PATHS.get(place), deprecated.Removed) and (
            lost := lacking(keys, told["answers"][path])
        ):
            missing[path] = lost
    assert missing == {}
    assert lacking(names["events"], told["events"]) == []


def test_every_series_for_prometheus_is_there(names: offer.Json, told: offer.Json) -> None:
    missing = {}
    for name, labels in names["series"].items():
        if (
            lost := lacking(labels, told["series"][name])
            if name in told["series"]
            else ["the whole series"]
        ):
            missing[name] = lost
    assert missing == {}


def test_what_differs_from_a_release_has_a_later_number() -> None:
    """Else `pip install` of a newer wheel does nothing, and nobody can tell the two apart."""
    number, source = Version(__version__), fingerprint(ROOT)
    taken = [
        folder.name
        for folder in RELEASES
        if number <= Version((known := facts(folder))["version"]) and source != known["source"]
    ]
    assert taken == [], f"{__version__} is released; raise it in priomon_core/__init__.py"
