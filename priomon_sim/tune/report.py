"""What a search found: the frontier as a table and a picture, the files of the chosen settings, or
how far off the goals were.

The settings are written as a scenario to run, and as the settings file of agents. An agent has
fewer settings than a scenario. What it cannot be told, and what only whoever runs it knows, is said
in comments.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, fields
from operator import add
from pathlib import Path
from typing import Any

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN, Metric
from priomon_results.formatting import Findings, Section, format_number
from priomon_results.measure.catalog import Measure, format_quantity, measure_identifier
from priomon_results.stats.quantiles import Estimate, finite_or_none
from priomon_results.sweep.table import with_unit
from priomon_sim.runner.experiment import code_version, write_scenario, write_settings
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.gossip import Detection, Gossip
from priomon_sim.tune.search import Trial, TuningProblem

PUSH_SETTINGS = ("flushes", "repair", "hot", "degree")  # what agents are told beside the strategy
NO_VALUE = "it has no value, because it did not happen in at least one run"
DETECTION_TIMES = ("probe_timeout", "tombstone")
PER_MACHINE_HINT = (
    "Add what is each machine's own: name, bind, seeds and key_file, here or as flags."
)


@dataclass(frozen=True, slots=True)
class TuningResult:
    """The trials of a search, the best one first, and the command that searched."""

    problem: TuningProblem
    trials: Sequence[Trial]
    command: str

    @property
    def best(self) -> Trial:
        """The trial that is chosen, if it is feasible."""
        return self.trials[0]

    @property
    def original(self) -> Trial:
        """The scenario as it is."""
        return next(
            trial for trial in self.trials if trial.candidate == self.problem.space.candidate()
        )

    def frontier(self) -> list[Trial]:
        """The trials that no other one beats in both the first goal and the objective, among those
        that meet all other goals.
        """
        across = self.problem.tradeoff_index
        sign = 1 if self.problem.goals[across].relation == "<=" else -1
        eligible = [
            trial
            for trial in self.trials
            if not any((*trial.misses[:across], *trial.misses[across + 1 :]))
        ]
        found: list[Trial] = []
        for trial in sorted(
            eligible, key=lambda trial: (sign * trial.worst[across], trial.cost, trial.number)
        ):
            if math.isfinite(trial.worst[across]) and trial.cost < (
                found[-1].cost if found else math.inf
            ):
                found.append(trial)
        return found[::sign]

    def findings(self, runs: int, files: Sequence[Path]) -> Findings:
        """The frontier, with the chosen settings and the scenario's own among it."""
        space, goals, objective = self.problem.space, self.problem.goals, self.problem.objective
        names, measures = (
            [axis.name for axis in space.axes],
            [*(goal.measure for goal in goals), objective],
        )
        rows, plain = [], {}
        for trial in dict.fromkeys([*self.frontier(), self.best, self.original]):
            role = (
                ("chosen" if trial.feasible else "best")
                if trial is self.best
                else "yours"
                if trial is self.original
                else ""
            )
            chosen, figures = (
                dict(trial.candidate),
                [*map(finite_or_none, (*trial.worst, trial.cost))],
            )
            cells = ["no value" if value is None else format_number(value) for value in figures]
            missed = [
                " missed" if miss and math.isfinite(miss) else "" for miss in (*trial.misses, 0)
            ]
            rows.append(
                [
                    role,
                    *(str(chosen.get(name, "-")) for name in names),
                    *map(add, cells, missed),
                    str(trial.seeds),
                ]
            )
            known = dict(
                zip(
                    (measure_identifier(measure.name) for measure in measures), figures, strict=True
                )
            )
            plain[trial] = {
                "choices": chosen,
                "measures": known,
                "feasible": trial.feasible,
                "seeds": trial.seeds,
            }
        headings = [
            "",
            *names,
            *(with_unit(measure.name, measure.unit) for measure in measures),
            "seeds",
        ]
        document = {
            "goals": [str(goal) for goal in goals],
            "minimise": measure_identifier(objective.name),
            "feasible": self.best.feasible,
            "best": plain[self.best],
            "own": plain[self.original],
            "frontier": [
                {"chosen": trial is self.best and trial.feasible, **plain[trial]}
                for trial in self.frontier()
            ],
            "trials": len(self.trials),
            "runs": runs,
            "files": [str(file) for file in files],
        }
        sentences = [f"{len(self.trials)} trials, {runs:,} runs done now", *map(str, files)]
        return Findings(
            sentences,
            [Section(f"{self.problem.plan.scenario.name}: the frontier", headings, rows)],
            document,
        )

    def describe_misses(self) -> str:
        """Which goals the best trial misses, and by how much."""
        lines = ["no trial met all goals; the best one missed"]
        for goal, worst, miss in zip(
            self.problem.goals, self.best.worst, self.best.misses, strict=True
        ):
            if miss:
                found = (
                    f"it was {_told(worst, goal.measure)}, {miss * 100:.3g} % off"
                    if math.isfinite(worst)
                    else NO_VALUE
                )
                lines.append(f"  {goal}: {found}")
        values = ", ".join(f"{name}={value}" for name, value in self.best.candidate)
        return "\n".join([*lines, f"with {values}; ease the goal, or try more (--trials)"])

    def write(self, folder: Path) -> list[Path]:
        """Draw the picture, and write the settings if all goals are met; returns the files.

        Raises `OutputError`.
        """
        plan, space = self.problem.plan, self.problem.space
        drawn = self._draw(folder / "plots")
        if not self.best.feasible:
            return drawn
        chosen = plan.base.variant(space.values(self.best.candidate), plan.scenario.seed)
        files = [folder / f"{chosen.name}-tuned.yaml", folder / f"{chosen.name}-agent.yaml"]
        write_scenario(
            chosen.model_copy(update={"name": f"{chosen.name}-tuned"}), files[0], self._about()
        )
        write_agent_file(chosen, files[1], self._about())
        return [*drawn, *files]

    def _draw(self, folder: Path) -> list[Path]:
        from priomon_results.plots.chart import MUTED
        from priomon_results.plots.render import save_chart
        from priomon_results.sweep.frontier import ScatterPoint, plot_scatter

        plan, space, objective, across = (
            self.problem.plan,
            self.problem.space,
            self.problem.objective,
            self.problem.tradeoff_index,
        )
        marks = []
        for trial in sorted(self.trials, key=lambda trial: trial.number):
            x, y = (Estimate(value, value, value) for value in (trial.worst[across], trial.cost))
            ring = (
                "chosen"
                if trial is self.best and trial.feasible
                else "the scenario's own"
                if trial is self.original
                else ""
            )
            strategy = dict(trial.candidate).get("strategy", space.strategy)
            marks.append(ScatterPoint(x, y, strategy, trial.feasible, 6 + trial.seeds, ring))
        goal = self.problem.goals[across]
        chart = plot_scatter(
            f"Tuning of {plan.scenario.name}",
            f"{len(self.trials)} trials · up to {len(plan.seeds)} seeds · PrioMon {code_version()}",
            {"": marks},
            f"{with_unit(goal.measure.name, goal.measure.unit)}, worst of the seeds",
            f"{with_unit(objective.name, objective.unit)}, median of the seeds",
        )
        for panel in chart.panels:
            if edge := self.frontier():
                panel.line(
                    [trial.worst[across] for trial in edge],
                    [trial.cost for trial in edge],
                    MUTED,
                    "frontier",
                    1.2,
                )
            panel.line([goal.limit] * 2, [-math.inf, math.inf], MUTED, f"goal: {goal}", 1, "5 3")
        folder.mkdir(parents=True, exist_ok=True)
        return save_chart(chart, folder / "frontier")

    def _about(self) -> list[str]:
        """Where the settings come from, and what they came to."""
        seeds, goals, objective = (
            self.problem.plan.seeds,
            self.problem.goals,
            self.problem.objective,
        )
        worst = [
            f"{measure_identifier(goal.measure.name)} {_told(value, goal.measure)}"
            for goal, value in zip(goals, self.best.worst, strict=True)
        ]
        return [
            "Written by: " + self.command.replace("\n", " "),
            (
                f"Goals: {', '.join(map(str, goals))}. They were met with the seeds {seeds.start} "
                f"to {seeds.stop - 1}:"
            ),
            (
                f"at worst {', '.join(worst)}; in the median {measure_identifier(objective.name)} "
                f"{_told(self.best.cost, objective)}."
            ),
        ]


def _told(value: float, measure: Measure) -> str:
    """A value with its unit."""
    return format_quantity(float(f"{value:.3g}"), measure.unit)


def write_agent_file(scenario: Scenario, path: Path, about: Sequence[str] = ()) -> None:
    """Write the settings file of agents that do what the nodes of a scenario did.

    Raises `OutputError`.
    """
    write_settings(agent_settings(scenario), path, [*about, PER_MACHINE_HINT, *_untold(scenario)])


def agent_settings(scenario: Scenario) -> dict[str, Any]:
    """What an agent is told, as its settings file has it: times in seconds, metrics where they
    differ from the built-in ones.
    """
    gossip, detection = scenario.gossip, scenario.detection
    told: dict[str, Any] = {"period": gossip.period / SECOND, "fanout": gossip.fanout}
    told["sample_every"] = (scenario.sample_every or gossip.period) / SECOND
    defaults = Gossip()
    told |= {
        name: getattr(gossip, name)
        for name in ("strategy", *PUSH_SETTINGS)
        if getattr(gossip, name) != getattr(defaults, name)
    }
    told["detector"] = detection.detector
    if detection.detector != "none":
        told |= {"suspicion": detection.suspicion}
        told |= {name: getattr(detection, name) / SECOND for name in DETECTION_TIMES}
    enabled = {metric.name: metric for metric in scenario.enabled_metrics()}
    changed = {
        metric.name: _changes(enabled[metric.name], metric)
        for metric in BUILT_IN
        if metric.name in enabled
    }
    if metrics := {name: changes for name, changes in changed.items() if changes}:
        told["metrics"] = metrics
    if missing := [metric.name for metric in BUILT_IN if metric.name not in enabled]:
        told["disable"] = missing
    return told


def _changes(metric: Metric, built_in: Metric) -> dict[str, Any]:
    """The keys of a metric that differ from those of the built-in one."""
    names = [one.name for one in fields(Metric) if one.init]
    values = {
        name: getattr(metric, name)
        for name in names
        if getattr(metric, name) != getattr(built_in, name)
    }
    return {
        name: value.name.lower() if name == "priority" else value for name, value in values.items()
    }


def _untold(scenario: Scenario) -> list[str]:
    """What the file cannot say."""
    told = {
        "sealed",
        "period",
        "fanout",
        "strategy",
        "detector",
        "suspicion",
        *PUSH_SETTINGS,
        *DETECTION_TIMES,
    }
    changed = []
    for part, ours, theirs in (
        ("gossip", scenario.gossip, Gossip()),
        ("detection", scenario.detection, Detection()),
    ):
        changed += [
            f"{part}.{name}"
            for name, value in ours
            if name not in told and value != getattr(theirs, name)
        ]
    built_in = {metric.name for metric in BUILT_IN}
    custom = [metric for metric in scenario.enabled_metrics() if metric.name not in built_in]
    result = (
        [f"The scenario changes {', '.join(changed)}, which agents cannot be told."]
        if changed
        else []
    )
    result += [
        (
            f"{metric.name} ({metric.unit}, bound {metric.bound:g}) is missing: "
            "add it with what measures it."
        )
        for metric in custom
    ]
    if scenario.detection.detector == "none":
        result.append(
            "The scenario has no failure detection, so these agents judge nobody; with detector: "
            "swim they send more."
        )
    return result
