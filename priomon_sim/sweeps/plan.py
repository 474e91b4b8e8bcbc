"""From the `sweep` of a scenario to the runs that it asks for.

Everything that is wrong with it is told before the first of them starts.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import reduce
from operator import getitem
from pathlib import Path
from random import Random
from typing import Any, TypeVar

from priomon_core.errors import SettingError
from priomon_results.measure.catalog import Goal
from priomon_results.measure.saving import DIGEST_STRATEGY, PROTOTYPE_FANOUT, PROTOTYPE_STRATEGY
from priomon_sim.runner.experiment import BASELINE_SETTINGS, code_version
from priomon_sim.scenario.document import Scenario, read_source, validate_source
from priomon_sim.scenario.errors import Problem, ScenarioError, unknown_name_message
from priomon_sim.scenario.sweep import Sweep
from priomon_sim.scenario.units import PlainValue, Values, to_plain_value
from priomon_sim.scenario.yaml_source import Location, Source
from priomon_sim.sweeps.goals import available_measures, parse_goals

T = TypeVar("T")

MAX_RUNS = 1_000_000  # without --limit

# The condition of `skip_where`: comparisons, arithmetic, `and`, `or`, `not` over the settings that
# vary, and nothing else.
KEYWORDS = ("and", "or", "not", "in", "True", "False")
TOKEN = re.compile(r"""'[^']*'|"[^"]*"|(?<![\w.])[A-Za-z_][\w.]*""")  # texts and names
# Numbers and what stands between them.
NUMBERS_AND_OPERATORS = re.compile(r"(?:\*(?!\*)|[\s\d.eE<>=!+/%(),\[\]-])*")


@dataclass(frozen=True, slots=True)
class BaseScenario:
    """The scenario that all points are variants of, as it was written, and where the files that it
    names are sought from.

    `time_limit` is the wall time of a run (ns), if it has one.
    """

    source: Source
    folder: Path
    time_limit: int | None = None
    code_version: str = field(default_factory=code_version)

    def variant(self, values: Mapping[str, Any], seed: int) -> Scenario:
        """The scenario with other values.

        Raises `ScenarioError`, at the places where the sweep gives them.
        """
        data = {key: deepcopy(value) for key, value in self.source.data.items() if key != "sweep"}
        source = Source(data, dict(self.source.keys), dict(self.source.values))
        for path, value in values.items():
            source.put(tuple(path.split(".")), deepcopy(value), *self._places(path, value))
        data["seed"] = seed
        return validate_source(source, self.folder)

    def _places(self, path: str, value: Any) -> tuple[Location, Location]:
        """Where the sweep names a setting, and where it gives it this value."""
        found = Location("sweep"), Location("sweep")
        for at, key in self.source.keys.items():
            if at[0] == "sweep" and at[-1] == path:
                found = key, self.source.values[at]
                for inner, place in self.source.values.items():
                    if inner[: len(at)] == at and reduce(getitem, inner, self.source.data) == value:  # type: ignore[arg-type]
                        return key, place
        return found


@dataclass(frozen=True, slots=True)
class Point:
    """One combination of values. Points count from 1, baselines after them; `baseline` is the
    number of the one to compare with.

    It is run with the first `seeds` of the plan's seeds, or with all of them.
    """

    number: int
    values: Values
    is_baseline: bool = False
    baseline: int | None = None
    seeds: int | None = None

    def __str__(self) -> str:
        return ", ".join(f"{path}={value}" for path, value in self.values.items())


@dataclass(frozen=True, slots=True)
class Plan:
    """All points of a sweep, the baselines last, the settings (`paths`) that vary, and what has to
    hold.
    """

    base: BaseScenario
    scenario: Scenario
    paths: Sequence[str]
    points: Sequence[Point]
    seeds: range
    goals: Sequence[Goal] = ()

    def runs(self) -> Iterator[tuple[Point, int]]:
        """Every point with every seed of it: all with the first one, then all with the second."""
        for index, seed in enumerate(self.seeds):
            yield from (
                (point, seed) for point in self.points if point.seeds is None or index < point.seeds
            )

    def units(self) -> dict[str, str]:
        """The unit of every setting that varies, as in tables: s, B/s, B or none."""

        def unit(path: str) -> str:
            return next(
                filter(
                    None,
                    (
                        to_plain_value(point.values[path])[1]
                        for point in self.points
                        if path in point.values
                    ),
                ),
                "",
            )

        return {path: unit(path) for path in self.paths}


def sample_in_order(items: Sequence[T], most: int) -> list[T]:
    """At most so many items, drawn evenly, in their order."""
    return [
        items[index] for index in sorted(Random(1).sample(range(len(items)), min(most, len(items))))
    ]


def load_plan(
    path: Path, overrides: Sequence[tuple[str, str]] = (), limit: int | None = None
) -> Plan:
    """The plan of the scenario file at `path`, after `--set` pairs; of its points at most `limit`,
    drawn evenly.

    Raises `ScenarioError` with everything that is wrong.
    """
    source, problems = read_source(path, overrides)
    return make_plan(source, path.parent, limit, problems)


def make_plan(
    source: Source, folder: Path, limit: int | None = None, problems: Iterable[Problem] = ()
) -> Plan:
    """The plan of the scenario in `source`, see `load_plan`; files that it names are sought from
    `folder`, and `problems` are known already.
    """
    scenario = validate_source(source, folder, problems)
    sweep = scenario.sweep or Sweep()
    size, paths = sweep.size(), tuple(dict.fromkeys(sweep.paths()))

    @contextmanager
    def at(*keys: str) -> Iterator[None]:
        """The place of what is wrong."""
        try:
            yield
        except SettingError as error:
            raise ScenarioError(
                [source.location_of(("sweep", *keys)).problem(("sweep", *keys), str(error))]
            ) from None

    with at():
        if not paths:
            raise SettingError(
                "found nothing to vary, expected a sweep such as 'sweep: {grid: {gossip.fanout: "
                "[1, 2]}}'"
            )
        points = sweep.points()
        if size * sweep.seeds > MAX_RUNS:
            if limit is None:
                found = f"found {size:,} points with {sweep.seeds:,} seeds each"
                raise SettingError(f"{found}, expected at most {MAX_RUNS:,} runs, or --limit")
            points = sweep.sample(limit, Random(1))
    with at("skip_where"):
        skipped = compile_condition(sweep.skip_where or "False", paths)
        kept = [
            point
            for point in points
            if not skipped({path: to_plain_value(value)[0] for path, value in point.items()})
        ]
        if not kept:
            raise SettingError("all points are skipped, expected some to be left")
    with at("goal"):
        goals = parse_goals([sweep.goal] if sweep.goal else [], available_measures(scenario))
    settings = scenario.dump()
    complete = [
        fill_missing_values(point, paths, settings)
        for point in (sample_in_order(kept, limit) if limit else kept)
    ]
    numbered = _numbered({_key(values): values for values in complete}, sweep.baseline)
    seeds = range(scenario.seed, scenario.seed + sweep.seeds)
    made = Plan(
        BaseScenario(source, folder, sweep.time_limit), scenario, paths, numbered, seeds, goals
    )
    _check(made)
    return made


def fill_missing_values(
    values: Values, paths: Sequence[str], settings: Mapping[str, Any]
) -> Values:
    """With the scenario's own values (`settings`) where only other points change one, so that
    tables have no holes.
    """

    def own(path: str) -> Any:
        found: Any = settings
        for step in path.split("."):
            found = found.get(step) if isinstance(found, Mapping) else None
        return found

    whole = {path: values[path] if path in values else own(path) for path in paths}
    return {path: value for path, value in whole.items() if path in values or value is not None}


def _numbered(chosen: Mapping[str, Values], baseline: Values | None) -> list[Point]:
    """The points, then their baselines if there are any: one for each combination of nodes, network
    and workload.
    """
    numbers = {key: number for number, key in enumerate(chosen, 1)}
    points: list[Point] = []
    baselines: list[Point] = []
    for number, values in enumerate(chosen.values(), 1):
        compared = None
        if baseline is not None:
            load = {
                path: value
                for path, value in values.items()
                if path.partition(".")[0] in BASELINE_SETTINGS
            } | baseline
            compared = numbers.setdefault(_key(load), len(numbers) + 1)
            if compared > len(chosen) + len(baselines):
                baselines.append(Point(compared, load, is_baseline=True))
        points.append(Point(number, values, baseline=compared))
    return points + baselines


def _key(values: Values) -> str:
    """What makes two points the same."""
    return json.dumps(values, sort_keys=True)


def _check(made: Plan) -> None:
    """Raises `ScenarioError` for points that cannot be run, looking at as few as meet every value
    once.
    """
    problems: dict[tuple[int, int, str], Problem] = {}
    seen: set[tuple[str, str]] = set()
    for point in made.points:
        values = {(path, repr(value)) for path, value in point.values.items()}
        if not values <= seen:
            seen |= values
            try:
                made.base.variant(point.values, made.scenario.seed)
            except ScenarioError as error:
                for problem in error.problems:
                    told = replace(problem, message=f"{problem.message} (in the point {point})")
                    problems.setdefault((problem.line, problem.column, problem.message), told)
    if problems:
        raise ScenarioError(problems.values())


def compile_condition(
    text: str, paths: Sequence[str]
) -> Callable[[Mapping[str, PlainValue]], bool]:
    """The condition `text` as a function of the values at `paths`.

    A name is a path or the last parts of one, if they belong to no other. Raises `SettingError`
    here for what is no condition, and from the function for values that cannot be compared.
    """

    def replace(token: re.Match[str]) -> str:
        """A number for a quantity such as '20 %', and the value for a name."""
        word = token[0]
        return (
            word
            if word in KEYWORDS
            else repr(to_plain_value(word[1:-1])[0])
            if word[0] in "'\""
            else f"values[{_path(word, paths)!r}]"
        )

    wrong = (
        "not a condition; expected comparisons, arithmetic (+ - * / %), and, or, not, "
        "such as fanout > 2 and loss < '20 %'"
    )
    if not NUMBERS_AND_OPERATORS.fullmatch(TOKEN.sub(" ", text)):
        raise SettingError(wrong)
    try:
        code = compile(TOKEN.sub(replace, text).strip(), "skip_where", "eval")
    except (SyntaxError, RecursionError, MemoryError):
        raise SettingError(wrong) from None

    def holds(values: Mapping[str, PlainValue]) -> bool:
        try:
            return bool(eval(code, {"__builtins__": {}, "values": values}))
        except (TypeError, ZeroDivisionError, MemoryError) as error:
            given = ", ".join(f"{path}={value}" for path, value in values.items())
            raise SettingError(f"cannot be decided for {given}: {error}") from None

    return holds


def _path(name: str, paths: Sequence[str]) -> str:
    """The only one of `paths` that is `name` or ends with it."""
    found = [name] if name in paths else [path for path in paths if path.endswith(f".{name}")]
    if len(found) > 1:
        raise SettingError(
            f"found {name!r}, which may be {' or '.join(found)}; expected one of them in full"
        )
    if not found:
        known = paths if "." in name else sorted({path.rpartition(".")[2] for path in paths})
        raise SettingError(unknown_name_message("setting", name, known))
    return found[0]


def saving_sweep(own: Scenario) -> tuple[str, str]:
    """The sweep that says which part of a scenario's saving comes from what, as a `--set` pair: the
    scenario beside other protocols.

    Raises `SettingError` where the scenario is the prototype itself.
    """
    strategy = own.gossip.strategy
    if strategy == PROTOTYPE_STRATEGY:
        raise SettingError(
            f"{own.name}: gossip.strategy is {PROTOTYPE_STRATEGY}, "
            "which is what savings are measured against; choose another"
        )
    everything = {"filter": "none"} | {
        f"metrics.{name}.filter": "none"
        for name, one in own.metrics.items()
        if one.filter != own.filter
    }
    # The prototype had neither this nor reads.
    alone = {"detection.detector": "none"} if own.detection.detector != "none" else {}
    alone |= {"queries": "none"} if own.queries else {}
    points = [
        {
            "gossip.strategy": PROTOTYPE_STRATEGY,
            "gossip.fanout": PROTOTYPE_FANOUT,
            **everything,
            **alone,
        },
        {"gossip.strategy": DIGEST_STRATEGY, **everything},
        {"gossip.strategy": DIGEST_STRATEGY},
        {"gossip.strategy": strategy, **everything},
        {"gossip.strategy": strategy},
    ]
    return "sweep", json.dumps({"seeds": 1, "list": points})
