"""Measures the traffic cut with an *unfiltered twin*: the same scenario and seed without a filter.

The twin is not stored as a run. Its few figures are added to the summary of the stored run (see
`priomon_results.measure.traffic_cut`), so a twin that fails or is interrupted costs only these.

| The run | Its twin runs |
| --- | --- |
| is small | afterwards in this process, and only if the filter has skipped something |
| is large | beside it: forked from the running simulation to stop early, or whole on request |
| has a user's classes | first, in a fork, so that neither sees the other's variables |
"""

import gc
import os
from collections.abc import Callable, Iterator
from contextlib import (
    AbstractContextManager,
    closing,
    contextmanager,
    nullcontext,
    redirect_stderr,
    redirect_stdout,
    suppress,
)
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from priomon_core.config import NEVER
from priomon_core.errors import PriomonError
from priomon_results.measure.summary import Summary
from priomon_results.measure.traffic_cut import (
    CUT_KEY,
    Measured,
    Totals,
    compare_with_twin,
    find_obstacle,
    has_filtered,
    list_totals,
    not_measured,
)
from priomon_results.measure.warmup import MAX_WARMUP_ROUNDS
from priomon_results.store import Store, Tables
from priomon_sim.host.garbage import gc_disabled, watch_for_garbage
from priomon_sim.host.progress import progress_bar
from priomon_sim.host.resources import HAS_FORK, available_memory, usable_cores
from priomon_sim.runner.building.replicas import ReplicaSimulation, Series, estimate_process_memory
from priomon_sim.runner.interfaces import Prober, RunObserver, Simulation
from priomon_sim.runner.probing import replicas as probes
from priomon_sim.runner.simulate import open_replicas
from priomon_sim.scenario.document import Scenario
lazy from priomon_sim.experiments.apart import compute_apart
lazy from priomon_sim.workers.forks import Fork

# A run up to both limits takes a few seconds, once compiled.
MAX_SMALL_NODES = 300
MAX_SMALL_NODE_ROUNDS = 10_000
# A large twin sends several times as much as its run, so it gets only a part of the time. That
# part has some rounds more than the longest warm-up.
SHORTENED_SHARE = 0.4
MEASURED_ROUNDS = 8
# It shares a cold start with its run, which costs the most, but no steady rounds. On a lossy
# network, those set a node's copies for tens of rounds; see `has_subtree_until` and redundancy.py.
SHARED_ROUNDS = 5
MIN_CALM_ROUNDS = 10  # before the first fault, once the shared rounds have had their effect
MIN_CALM_PROBES = 4  # the cut is measured between two probes after the warm-up
MEMORY_FACTOR = 3  # the run, and a twin that keeps every sample
OOM_SCORE = Path("/proc/self/oom_score_adj")

type Display = Callable[[Scenario], AbstractContextManager[Callable[[int], None]]]


class Twin(RunObserver):
    """The unfiltered twin of a scenario, which forks from its run and stops at `end` (ns) if given.

    `display` shows its progress. For `series`, see `plan_cluster`.
    """

    def __init__(
        self,
        scenario: Scenario,
        display: Display,
        end: int | None = None,
        series: Series | None = None,
        quiet: bool = True,
    ) -> None:
        self.was_interrupted = False
        self._scenario = remove_filters(scenario)
        self._display = display
        self._end = end
        if end is not None:
            self.pause_at = min(_count_shared_rounds(scenario) * scenario.gossip.period, end // 4)
        self._series = series
        self._quiet = quiet
        self._totals: dict[int, Totals] = {}  # of the run itself, if this twin has observed it
        self._fork: Fork[Measured | str] | None = None
        self._result: Measured | str | None = None  # a text says why the twin has failed

    def start_fork(self, work: Callable[[], Measured] | None = None) -> None:
        """Start the twin in another process. If there is none, it runs when it is needed."""

        def work_in_fork() -> Measured | str:
            with suppress(OSError):
                OOM_SCORE.write_text("1000")  # if memory runs out, Linux ends the twin first
            return _explain_failure(work or self._simulate)

        with suppress(OSError):
            self._fork = Fork(work_in_fork)

    def pause(self, simulation: Simulation, prober: Prober) -> None:
        """Fork the run, and let the copy go on without its filters."""
        assert self._end and isinstance(simulation, ReplicaSimulation)
        assert isinstance(prober, probes.ReplicaProber)
        self.start_fork(partial(self._continue_unfiltered, simulation, prober, self._end))

    def wait(self) -> None:
        """Wait for the other process, if there is one."""
        if self._fork is None or self._result is not None:
            return
        try:
            with progress_bar(f"{self._scenario.name} without the filter", self._quiet):
                self._result = self._fork.wait()
        except PriomonError as error:
            self._result = str(error)

    def close(self) -> None:
        """End the other process, if there is one."""
        if self._fork is not None:
            self._fork.close()

    def finish(self, simulation: Simulation, prober: Prober, summary: Summary) -> None:
        """Keep the totals of the run, to compare the same seconds."""
        assert isinstance(prober, probes.ReplicaProber)  # only replicas have a filter
        self._totals = list_totals(prober.observer, simulation.scenario.nodes)

    def measure(self, summary: Summary) -> dict[str, Any]:
        """Return the entries to add to the summary of the finished run."""
        run = Measured(summary, self._totals)
        if not has_filtered(run.summary) or find_obstacle(run.summary):
            return {}
        try:
            self.wait()
            result = self._result or _explain_failure(self._simulate)
        except KeyboardInterrupt:
            self.was_interrupted = True
            return {CUT_KEY: not_measured("interrupted")}
        if isinstance(result, str):
            return {CUT_KEY: not_measured(f"the run without the filter failed: {result}")}
        return {CUT_KEY: compare_with_twin(run, result, self._end is not None)}

    def _simulate(self) -> Measured:
        work = partial(_simulate_whole, self._scenario, self._series)
        with self._display(self._scenario) as progress:
            if HAS_FORK or not self._scenario.has_user_code:  # see `start_twin`
                return work(progress)
            return compute_apart(self._scenario, work, progress)

    def _continue_unfiltered(
        self, simulation: ReplicaSimulation, prober: probes.ReplicaProber, end: int
    ) -> Measured:
        prober.detach()
        for index in range(simulation.scenario.nodes):
            metrics = simulation.plan.fleet.metrics_of(index)
            unfiltered = [replace(m, filter="none", filter_parameters=()) for m in metrics]
            simulation.driver.set_metrics(index, unfiltered)
        settled = 2 * simulation.now  # what was published earlier has arrived by then
        with self._display(self._scenario) as progress:  # it also restores the huge pages
            prober.listeners.append(progress)
            summary, totals = _measure(simulation, prober, end)
        return Measured(summary, {at: each for at, each in totals.items() if at >= settled})


@contextmanager
def start_twin(
    scenario: Scenario, display: Display, *, wanted: bool | None, is_watched: bool, is_alone: bool
) -> Iterator[Twin | None]:
    """Yield the twin of a run that is about to begin, or None if the run gets none.

    If `wanted` is None, the run gets a twin that has no side effects and adds little time.
    `is_watched` says that a person will read the summary, and `is_alone` that no other seeds run.
    """
    if wanted is False or not _has_filters(scenario) or (scenario.has_user_code and not wanted):
        yield None
        return
    is_large = not (scenario.has_user_code or _is_small(scenario))
    runs_beside = is_large and (wanted or is_watched) and is_alone and _has_room(scenario)
    if is_large and not (runs_beside or wanted):
        yield None
        return
    end = choose_end(scenario) if is_large and not wanted else None
    with closing(Twin(scenario, display, end, quiet=not is_watched)) as twin:
        if runs_beside and end is None:
            twin.start_fork()
        elif scenario.has_user_code and HAS_FORK:
            twin.start_fork()
            twin.wait()
        yield twin


def add_simulated_cut(
    store: Store,
    live: int,
    simulated: int,
    scenario: Scenario,
    series: Series | None,
    progress: Callable[[int], None],
) -> dict[str, Any]:
    """Measure the traffic cut of a live run's simulation, and add it to both stored runs.

    `live` and `simulated` are their IDs, and `scenario` and `series` are those of the simulation.
    Returns the entries that the live run's summary has gained. Raises `StoreError`.
    """
    if scenario.has_user_code or not _has_filters(scenario):
        return {}
    twin = Twin(scenario, lambda _: nullcontext(progress), series=series)
    entries = twin.measure(dict(store.run(simulated).summary))
    if twin.was_interrupted:
        raise KeyboardInterrupt
    store.add_to_summary(simulated, entries)
    entries = {key: cut | {"is_from_simulation": True} for key, cut in entries.items()}
    store.add_to_summary(live, entries)
    return entries


def remove_filters(scenario: Scenario) -> Scenario:
    """Return the scenario in which every sample of every metric is published."""
    none: dict[str, Any] = {"filter": "none", "filter_parameters": {}}
    metrics = {name: each.model_copy(update=none) for name, each in scenario.metrics.items()}
    return scenario.model_copy(update=none | {"metrics": metrics})


def choose_end(scenario: Scenario) -> int:
    """Return the time (ns) of the probe at which a shortened twin stops.

    That is before the first fault, unless only a few rounds or probes, or less than a quarter of
    the usual length, would be left. The twin then has the same faults as its run.
    """
    start, every = scenario.measure.after or 0, scenario.measure.every
    period = scenario.gossip.period
    first_fault = min((fault.at for fault in scenario.faults), default=NEVER)
    share, warmup = int(SHORTENED_SHARE * (scenario.duration - start)), MAX_WARMUP_ROUNDS * period
    calm = max((MIN_CALM_ROUNDS + 2 * _count_shared_rounds(scenario)) * period, share // 4)
    limit = scenario.duration
    if first_fault >= start + max(calm, MIN_CALM_PROBES * every):
        warmup = min(warmup, first_fault // 2)  # see warmup.py
        limit = min(limit, (first_fault - 1) // every * every)
    length = max(share, warmup + MEASURED_ROUNDS * period)
    return min(-(-(start + length) // every) * every, limit)


def _count_shared_rounds(scenario: Scenario) -> int:
    return 0 if scenario.start == "known" else SHARED_ROUNDS


def _has_filters(scenario: Scenario) -> bool:
    metrics = scenario.metrics.values()
    return scenario.level == "replica" and any(m.enabled and m.filter != "none" for m in metrics)


def _is_small(scenario: Scenario) -> bool:
    rounds = scenario.duration / min(scenario.gossip.period, scenario.sample_interval)
    return scenario.nodes <= MAX_SMALL_NODES and scenario.nodes * rounds <= MAX_SMALL_NODE_ROUNDS


def _has_room(scenario: Scenario) -> bool:
    """Return whether a twin can run beside its run."""
    if not HAS_FORK or usable_cores() < 2:
        return False
    return MEMORY_FACTOR * estimate_process_memory(scenario) <= available_memory()


@contextmanager
def _silence(scenario: Scenario) -> Iterator[None]:
    """Discard what a user's classes print, because the run itself prints it too."""
    if not scenario.has_user_code:
        yield
        return
    with (
        Path(os.devnull).open("w", encoding="utf-8") as sink,
        redirect_stdout(sink),
        redirect_stderr(sink),
    ):
        yield


def _explain_failure(work: Callable[[], Measured]) -> Measured | str:
    try:
        return work()
    except Exception as error:
        kind = "" if isinstance(error, PriomonError) else f"{type(error).__name__}: "
        return f"{kind}{error}".partition("\n")[0].rstrip(": ")


@gc_disabled()
def _simulate_whole(
    scenario: Scenario, series: Series | None, progress: Callable[[int], None]
) -> Measured:
    gc.collect(1)  # frees the run itself
    with _silence(scenario), open_replicas(scenario, series=series) as simulation:
        prober = probes.ReplicaProber(simulation, Tables())
        prober.listeners += [watch_for_garbage(), progress] if scenario.classes else [progress]
        return _measure(simulation, prober, scenario.duration)


def _measure(simulation: ReplicaSimulation, prober: probes.ReplicaProber, end: int) -> Measured:
    prober.observer.is_brief = True
    simulation.run_to(end)
    prober.probe_if_stopped()
    summary = probes.summarise_run(simulation, prober.observer)
    return Measured(summary, list_totals(prober.observer, simulation.scenario.nodes))
