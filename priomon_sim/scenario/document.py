"""A scenario: everything that defines a run but the code, read from YAML.

`load` reports all that is wrong at once. Values of a wrong type or range are found by pydantic's
models, those of this folder. The other keys are then checked for contradictions, so that one
mistake does not hide another.
"""

from __future__ import annotations

import os
import re
import sys
import warnings
from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from hashlib import blake2b
from inspect import getfile
from json import dumps
from pathlib import Path
from random import Random
from typing import Any, Literal
from unicodedata import normalize

from pydantic import Field, PrivateAttr, ValidationError, ValidationInfo, field_validator
from pydantic.json_schema import GenerateJsonSchema

from priomon_core.config import DETECTORS, FILTERS
from priomon_core.metrics import Metric
from priomon_sim.faults.targets import parse_targets
from priomon_sim.network.links import MAX_NODES
from priomon_sim.scenario.budget import DataOrBudget
from priomon_sim.scenario.consistency import find_conflicts
from priomon_sim.scenario.error_messages import TAG_KEYS, explain_errors, fix_quotes_and_case
from priomon_sim.scenario.errors import Problem, ScenarioError, ScenarioWarning
from priomon_sim.scenario.faults import Faults, Queries
from priomon_sim.scenario.fields import OrNone, OrPeriod, Settings, Targets, hash_file, yaml_default
from priomon_sim.scenario.gossip import (
    ALL_STRATEGIES,
    BUILT_IN_METRICS,
    Detection,
    Filter,
    Gossip,
    Measure,
    MetricSettings,
)
from priomon_sim.scenario.network import Network
from priomon_sim.scenario.sweep import Sweep
from priomon_sim.scenario.topology import Complete, Topology
from priomon_sim.scenario.units import DURATION, PositiveDuration
from priomon_sim.scenario.workload import Workload
from priomon_sim.scenario.yaml_source import Location, Source, format_path, parse_scalar, read_yaml

# What does not change what is run (the seed is recorded on its own).
UNHASHED_KEYS = {"name", "description", "seed"}
# The folder beside a run's scenario.yaml with copies of what it needs, classes among them.
INPUTS_FOLDER = "inputs"
DEFAULT_GOSSIP = Gossip()
LATENCY_PATH = re.compile(r"\b(hop_)?latency\b(?!.*sigma)")
LOSS_PATH = re.compile(r"\bloss(\.share)?$")
PLACEHOLDERS = {"nodes": 2, "duration": "1 s"}  # for required values that turned out to be wrong


@dataclass(frozen=True, slots=True)
class _Written:
    """The `source` that a scenario was read from, and the `fields` that it gave.

    It plays no part when scenarios are compared.
    """

    source: Source = field(compare=False)
    fields: dict[str, Any] = field(compare=False)


class Scenario(Settings):
    """A scenario of PrioMon: who gossips what over which network, and for how long."""

    name: str = Field(default="scenario", pattern=r"^[\p{L}\p{N}][\p{L}\p{M}\p{N}._-]*$")
    """Name of the results' folder and in tables. Default: the file's name without its ending."""
    description: str = ""
    """What the scenario is for, in a sentence or two. Default: empty."""
    seed: int = Field(default=1, ge=0, lt=2**63)
    """Where all randomness comes from: the same scenario and seed give the same run, everywhere.

    Default: 1.
    """
    nodes: int = Field(ge=2, le=MAX_NODES)
    """Number of nodes, 2 to 65,536. No default."""
    duration: PositiveDuration
    """Virtual time to simulate. No default."""
    filter: Filter = "bounded"
    """Which samples are published, for metrics that do not say their own. bounded: what differs by
    the bound from the last published value; schedule: the prototype's rule (compares with the
    previous sample); none: every sample; MODULE:CLASS: your own. Default: bounded."""
    metrics: dict[str, MetricSettings] = yaml_default({})
    """What nodes measure, by name. cpu, memory, network and storage are built in and may be changed
    key by key; a new metric needs a unit and a bound. Default: the built-in four."""
    gossip: Gossip = Field(
        default=DEFAULT_GOSSIP,
        description=(
            f"How knowledge travels. Default: {DEFAULT_GOSSIP.strategy}, "
            f"fan-out {DEFAULT_GOSSIP.fanout}, every {DURATION.format(DEFAULT_GOSSIP.period)}."
        ),
    )
    data: OrNone[DataOrBudget] = yaml_default("none")
    """Data budgets, for nodes on metered lines: 10 MB/month for all, or {budget, nodes}; none:
    nothing limits them.

    Default: none.
    """
    topology: Topology = Complete()
    """Who is whose neighbour. Default: complete."""
    network: Network = Network()
    """What links do to datagrams. Default: 1 ms, nothing lost, no limit of bandwidth."""
    workload: OrNone[Workload] = yaml_default("none")
    """What the nodes measure: a trace, or models (kind: synthetic); none: real agents measure their
    own machines, and simulated ones follow the built-in models. Default: none."""
    sample_every: OrPeriod[PositiveDuration] = yaml_default("period")
    """Time between two samples of a node, from a phase of its own; period: one per gossip period.
    If a round is near, a node samples just before it, so that the news leave at once. Default:
    period."""
    together: bool = False
    """Whether the rounds of all nodes begin at the same moments, as in the synchronous models of
    theory; else each node has a phase of its own. Default: false."""
    start: Literal["cold", "known"] = "cold"
    """What nodes know of each other at the start. cold: nothing; known: everyone's first
    publication, as after a long uptime. Default: cold."""
    detection: Detection = Detection()
    """How nodes find out who is alive. Default: they do not."""
    faults: Faults = ()
    """What goes wrong, and when: a list of {at, kind, nodes, ...}. Default: none."""
    older: OrNone[Targets] = yaml_default("none")
    """Nodes that run an older release, which speaks only format 1 of the wire, as in faults: node3,
    20 %. Default: none.
    """
    queries: OrNone[Queries] = yaml_default("none")
    """Quorum reads between nodes. Default: none."""
    measure: Measure = Measure()
    """How closely the run is watched. Default: a probe per second."""
    sweep: OrNone[Sweep] = Field(default="none", exclude=True)  # type: ignore[assignment]  # what else is run is no part of this run
    """Which variants of this scenario the verb `sweep` runs; a run of the scenario itself ignores
    it.

    Default: none.
    """

    _folder: Path = PrivateAttr(default=Path())
    _written: _Written = PrivateAttr(default=_Written(Source({}), {}))

    @field_validator("metrics", mode="before")
    @classmethod
    def _over_built_in(cls, given: Any, info: ValidationInfo) -> Any:
        if not isinstance(given, dict):
            return given
        common = {"filter": info.data.get("filter", "bounded")}
        complete: dict[str, Any] = {
            name: {**common, **built_in} for name, built_in in BUILT_IN_METRICS.items()
        }
        for name, settings in given.items():
            complete[name] = (
                {**complete.get(name, common), **settings}
                if isinstance(settings, dict)
                else settings
            )
        return complete

    def enabled_metrics(self) -> tuple[Metric, ...]:
        """What is measured, in the order of all rows and tables: the built-in metrics, then new
        ones as in the file.
        """
        return tuple(
            settings.metric(name) for name, settings in self.metrics.items() if settings.enabled
        )

    def older_nodes(self, names: Sequence[str], homes: Sequence[int] | None) -> list[int]:
        """Who runs an older release, drawn among those that are behind no router.

        Raises `SettingError` for names that nobody has.
        """
        reached = [not home for home in homes or [0] * len(names)]
        return (
            []
            if self.older is None
            else parse_targets(str(self.older)).choose(names, reached, Random(f"{self.seed} older"))
        )

    def node_names(self) -> Sequence[str]:
        """Return the name of each node, by its number. Raises `TopologyError` for a bad graph."""
        return self.topology.names(self.nodes, self.locate)

    def locate(self, path: str) -> Path:
        """Where a file that this scenario names is."""
        return self._folder / path

    def source(self) -> Source:
        """Return a copy of the settings as they were written, without the defaults that follow from
        them, as a base for changes.
        """
        if self._written.fields == vars(self):  # `model_copy` may have changed some since
            return deepcopy(self._written.source)
        return Source(self.dump(), {}, {(): Location("settings")})

    def dump(
        self, folder: Path | None = None, keep: Callable[[Path], Path] = Path
    ) -> dict[str, Any]:
        """All settings as plain values, quantities with their units; loading them again gives an
        equal scenario.

        Files are named as this scenario names them, or as one in another `folder` has to, after
        `keep` has put each where it belongs.
        """
        own, other = self._folder.resolve(), folder and folder.resolve()
        context = (
            None
            if other is None
            else lambda path: os.path.relpath(keep(own / path).resolve(), other)
        )
        return self.model_dump(mode="json", by_alias=True, context=context)

    @property
    def classes(self) -> dict[str, type]:
        """The strategy, detector and filters that are not built in, by the names that the scenario
        has for them.
        """
        named = [(ALL_STRATEGIES, self.gossip.strategy), (DETECTORS, self.detection.detector)]
        named += [(FILTERS, metric.filter) for metric in self.metrics.values()]
        return {name: kind.load(name) for kind, name in named if name not in kind.built_in}

    @property
    def hash(self) -> str:
        """12 hexadecimal digits that name what is run: equal for scenarios that differ in name,
        description and seed only.

        Files count by their content, wherever they lie, and so do those that define classes of
        one's own. Raises `SettingError` if one cannot be read.
        """
        content = self.model_dump(
            mode="json",
            by_alias=True,
            exclude=UNHASHED_KEYS,
            context=lambda path: hash_file(self.locate(path)),
        )
        if classes := {name: _source_digest(chosen) for name, chosen in self.classes.items()}:
            content["classes"] = classes
        return blake2b(dumps(content).encode(), digest_size=6).hexdigest()


def find_source_file(chosen: type) -> Path | None:
    """The file that defines a class; None for those of notebooks, which are in none."""
    try:
        file = Path(getfile(chosen))
    except (OSError, TypeError):
        return None
    return file if file.is_file() else None


def _source_digest(chosen: type) -> str:
    file = find_source_file(chosen)
    return "" if file is None else hash_file(file)


class _PlainSchema(GenerateJsonSchema):
    def field_title_should_be_set(self, schema: Any) -> bool:
        return False  # titles that only repeat the key hide the descriptions in editors


def schema() -> dict[str, Any]:
    """JSON Schema (2020-12) of a scenario, for editors and for docs."""
    described = Scenario.model_json_schema(schema_generator=_PlainSchema)
    for shape in described["$defs"].values():
        # The key that chooses a shape is described by it.
        for tag in {*TAG_KEYS} & shape.get("properties", {}).keys():
            shape["properties"][tag]["description"] = shape["description"]
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **described}


def load(path: Path, overrides: Sequence[tuple[str, str]] = (), trusted: bool = True) -> Scenario:
    """The scenario in the YAML file at `path`, after `--set` pairs such as `("gossip.fanout",
    "3")`.

    Pairs that are not `trusted` may set anything but files. Raises `ScenarioError` with everything
    that is wrong.
    """
    source, problems = read_source(path, overrides, trusted)
    return validate_source(source, path.parent, problems)


def read_source(
    path: Path, overrides: Sequence[tuple[str, str]] = (), trusted: bool = True
) -> tuple[Source, list[Problem]]:
    """The settings in the file at `path` with those of `--set` in their places, and which of the
    latter have none.

    Raises `ScenarioError` for what is no YAML.
    """
    source = read_yaml(path)
    problems: list[Problem] = []
    for name, text in overrides:
        try:
            source.override(name, text, trusted)
        except ScenarioError as error:
            problems += error.problems
    warn_about_units(source)
    source.data.setdefault(
        "name", re.sub(r"[^\w.-]+", "-", normalize("NFC", path.stem)).lstrip("._-") or "scenario"
    )
    return source, problems


def warn_about_units(source: Source) -> None:
    """Warn of plain numbers that many people mean in another unit: 10 for milliseconds, and 1 for a
    percent.
    """
    # The line of a script or notebook that asked for the scenario.
    level, caller = 1, sys._getframe()
    while caller.f_back and caller.f_globals["__name__"].startswith("priomon_sim."):
        level, caller = level + 1, caller.f_back
    for path, place in source.values.items():
        value: Any = source.data
        for step in path:
            value = value[step]
        number, name = parse_scalar(value) if isinstance(value, str) else value, format_path(path)
        if isinstance(number, bool) or not isinstance(number, (int, float)):
            continue
        said = ""
        if LATENCY_PATH.search(name) and number >= 1:
            said = f"{number:g} means {number:g} s; if you mean milliseconds, write {number:g} ms"
        elif LOSS_PATH.search(name) and number == 1:
            said = "1 means 100 %; if you mean one in a hundred, write 1 %"
        if said:
            warnings.warn(str(place.problem(path, said)), ScenarioWarning, stacklevel=level)


def validate_source(source: Source, folder: Path, problems: Iterable[Problem] = ()) -> Scenario:
    """The scenario that `source` holds; files that it names are sought from `folder`.

    Raises `ScenarioError` with everything that is wrong with it, and the `problems` that are known
    already.
    """
    if (folder / INPUTS_FOLDER).is_dir() and str(folder / INPUTS_FOLDER) not in sys.path:
        # Last: where a module can be imported anyway, that one counts.
        sys.path.append(str(folder / INPUTS_FOLDER))
    problems = list(problems)
    # Keys with something wrong; what is left without them is checked for contradictions.
    data, wrong = source.data, set[str]()
    while True:
        try:
            scenario = Scenario.model_validate(data, context={"folder": folder})
            break
        except ValidationError as error:
            if not wrong and fix_quotes_and_case(error, source):
                continue
            if not wrong:
                problems += explain_errors(error, source, schema())
            wrong |= {str(detail["loc"][0]) for detail in error.errors()}
            data = PLACEHOLDERS | {
                key: value for key, value in source.data.items() if key not in wrong
            }
    scenario._folder = folder
    scenario._written = _Written(source, dict(vars(scenario)))
    problems += (
        source.location_of(place).problem(place, message)
        for place, message in find_conflicts(scenario, wrong)
    )
    if problems:
        raise ScenarioError(problems)
    return scenario
