"""Runs scenarios and keeps what they came to: rows in a store, the scenario beside it, plots and a
report.

All that belongs to a scenario lies in one folder, so it can be copied or deleted as one. The code
version in results is a hash of the source, because a git commit says nothing about changes that
were not committed.
"""

from __future__ import annotations

import gc
import os
import platform
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from functools import cache, partial
from hashlib import blake2b, file_digest
from importlib.metadata import version
from itertools import zip_longest
from pathlib import Path
from typing import Any, Literal
from uuid import uuid4

import yaml

from priomon_core import IS_COMPILED, __version__
from priomon_core.errors import PriomonError, SettingError
from priomon_results.files import replace_file
from priomon_results.measure.observer import Observer
from priomon_results.measure.summary import Summary, compare_with_baseline
from priomon_results.schema import RunHeader, Status
from priomon_results.store import RunWriter, Store
from priomon_sim.network.topology import layout
from priomon_sim.runner import probes
from priomon_sim.runner.build import Series, Simulation, build_simulation
from priomon_sim.runner.processes import Processes
from priomon_sim.runner.replay import ReplayRecorder
from priomon_sim.scenario.document import INPUTS_FOLDER, Scenario, find_source_file

PACKAGES = ("priomon_core", "priomon_sim", "priomon_results")  # whose code a result depends on
LIBRARIES = ("numpy", "simpy", "networkx")
BASELINE_SETTINGS = (
    "nodes",
    "duration",
    "topology",
    "network",
    "workload",
    "sample_every",
    "faults",
    "seed",
)

Progress = Callable[[int], None]  # told the run's time (ns) now and then
ProgressDisplay = Callable[[Scenario], AbstractContextManager[Progress]]


class InterruptedRunError(PriomonError):
    """Ctrl-C ended a run; what it had computed is stored and marked as interrupted."""


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Let the collector of cycles rest.

    A world makes none until it ends, and looking through it would take a third of the time.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


@gc_disabled()
def run_all(
    scenarios: Sequence[Scenario],
    baselines: Sequence[Scenario],
    folder: Path,
    watch: ProgressDisplay,
    command: Sequence[str],
) -> list[Summary]:
    """Run scenarios one after another, each after its baseline if there are any; returns their
    summaries.

    Rows go to one store in `folder`, where plots and a report of all runs are drawn at the end. A
    baseline that this store has from the same code is not run again. Raises `PriomonError`.
    """
    for scenario, baseline in zip(scenarios, baselines, strict=False):
        check_baseline(scenario, baseline)
    report = folder / "report.html"
    summaries: list[Summary] = []
    runs: list[int] = []
    with Store(folder / f"{scenarios[0].name}.db") as store:
        for scenario, baseline in zip_longest(scenarios, baselines):
            compared = None
            if baseline is not None:
                number, compared = find_stored_run(baseline, store) or _watched(
                    baseline, store, watch
                )
                runs.append(number)
            number, summary = _watched(
                scenario, store, watch, compared, partial(_keep, scenarios[0], folder)
            )
            runs.append(number)
            summaries.append(
                summary
                | {
                    "database": str(store.path),
                    "report": str(report),
                    "notes": [*store.run(number).notes],
                }
            )
        write_outputs(store, runs, folder, command)
    return summaries


def _watched(
    scenario: Scenario,
    store: Store,
    watch: ProgressDisplay,
    baseline: Summary | None = None,
    begun: Callable[[], None] = lambda: None,
) -> tuple[int, Summary]:
    with watch(scenario) as progress:
        return execute(scenario, store, progress, baseline, begun=begun, witness=ReplayRecorder())


@gc_disabled()
def execute(
    scenario: Scenario,
    store: Store,
    progress: Progress,
    baseline: Summary | None = None,
    series: Series | None = None,
    begun: Callable[[], None] = lambda: None,
    witness: ReplayRecorder | None = None,
    known_as: Scenario | None = None,
    processes: Processes | None = None,
) -> tuple[int, Summary]:
    """Run a scenario to its end; returns the id of the stored run and its summary. `series`
    replaces its workload (see `world.build_simulation`). It is stored as a run of the scenario
    `known_as`, if that is given. `processes` run beside the nodes.

    `begun` is called when the scenario has proved to be sound, and the store has accepted the run.
    With a `witness` the run can be watched later. Raises `PriomonError` if it cannot be built or
    stored, and `InterruptedRunError`.
    """
    began = time.perf_counter()
    # What the run before has left is young; looking at everything takes longer than a short run.
    gc.collect(1)
    world = build_simulation(scenario, series, 0 if processes is None else processes.restarts)
    if witness is not None:
        witness.attach(world)
    header = run_header(known_as or scenario, "sim", world.plan.notes)
    if processes is not None:
        header = _with_processes(header, processes)
    with store.begin(header) as writer:
        begun()
        watch = probes.Prober(world, writer, lambda: progress(world.driver.now))
        observer = watch.observer
        if processes is not None:
            processes.start(world, watch)
        try:
            run_to(world, world.scenario.duration)
        except KeyboardInterrupt:
            _finish("interrupted", world, observer, writer, began, baseline, witness)
            raise InterruptedRunError(
                f"{scenario.name}: interrupted at {world.driver.now / 1e9:g} s of "
                f"{scenario.duration / 1e9:g} s; "
                f"what was computed is kept in {store.path} as run {writer.run}, "
                "marked as interrupted"
            ) from None
        return writer.run, _finish("complete", world, observer, writer, began, baseline, witness)


@gc_disabled()
def record_replay(scenario: Scenario, progress: Progress) -> bytes:
    """Run a scenario for its recording alone. Raises `PriomonError` if it cannot be built."""
    witness = ReplayRecorder()
    world = build_simulation(scenario)
    witness.attach(world)
    while world.driver.now < scenario.duration:
        run_to(world, min(world.driver.now + scenario.measure.every, scenario.duration))
        probes.dispatch_events(world)
        progress(world.driver.now)
    return witness.finish(layout(world.plan.graph, scenario.seed), code_version())


def run_header(scenario: Scenario, mode: Literal["sim", "live"], notes: Sequence[str]) -> RunHeader:
    """What is stored of a run before it starts."""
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
        notes=notes,
    )


def _with_processes(header: RunHeader, processes: Processes) -> RunHeader:
    """Give a run with processes a hash of its own: they can do anything, so it must neither replace
    nor stand for another run.
    """
    names = ", ".join(
        getattr(function, "__name__", type(function).__name__) for function in processes.functions
    )
    return replace(
        header,
        scenario_hash=uuid4().hex[:12],
        notes=[*header.notes, f"SimPy processes took part in this run: {names}"],
    )


def run_to(world: Simulation, horizon: int) -> None:
    """Move time to `horizon` (ns)."""
    with gc_disabled():
        world.driver.clock.run_to(horizon)


def _finish(
    status: Status,
    world: Simulation,
    observer: Observer,
    writer: RunWriter,
    began: float,
    baseline: Summary | None,
    witness: ReplayRecorder | None,
) -> Summary:
    places = probes.write_ending(world, observer)
    if witness is not None:
        writer.keep(witness.finish(places, code_version()))
    summary = probes.summarise_run(world, observer)
    summary["saving_vs_baseline"] = (
        None if baseline is None else compare_with_baseline(summary, baseline)
    )
    summary["wall_seconds"] = time.perf_counter() - began
    writer.finish(
        status,
        summary=summary,
        **{name: summary[name] for name in ("wall_seconds", "virtual_seconds", "trace_hash")},
    )
    return summary


def check_baseline(scenario: Scenario, baseline: Scenario) -> None:
    """Raises `SettingError` unless both scenarios put the same load on the same network, so that a
    comparison means something.
    """
    for name in BASELINE_SETTINGS:
        ours, theirs = getattr(scenario, name), getattr(baseline, name)
        if ours != theirs:
            raise SettingError(
                f"--baseline {baseline.name}: its {name} differs from that of {scenario.name}; "
                "a comparison needs the same nodes, duration, topology, network, workload, "
                "sampling and faults in both"
            )


def find_stored_run(scenario: Scenario, store: Store) -> tuple[int, Summary] | None:
    """A complete run of this scenario and seed by this code, if the store has one."""
    wanted = (scenario.hash, scenario.seed, code_version(), "complete")
    for run in reversed(store.runs()):
        if (run.scenario_hash, run.seed, run.code_version, run.status) == wanted:
            return run.id, dict(run.summary)
    return None


def write_scenario(scenario: Scenario, path: Path, about: Iterable[str] = ()) -> None:
    """Write a scenario with all its settings, so that results say what they are results of.

    Raises `OutputError`.
    """
    write_settings(scenario.dump(path.parent), path, about)


def _keep(scenario: Scenario, folder: Path) -> None:
    """Write a scenario with copies of the files and modules that it names, so that whoever has the
    results can repeat the run.
    """
    files: dict[Path, Path] = {}

    def copy_of(file: Path) -> Path:
        with file.open("rb") as opened:
            digest = file_digest(opened, partial(blake2b, digest_size=4)).hexdigest()
        return files.setdefault(file, folder / INPUTS_FOLDER / f"{digest}-{file.name}")

    settings = scenario.dump(folder, copy_of)
    for name, chosen in scenario.classes.items():
        # Others are installed.
        if (
            ":" in name
            and (source := find_source_file(chosen)) is not None
            and chosen.__module__ != "__main__"
        ):
            files[source] = (
                folder / INPUTS_FOLDER / Path(*chosen.__module__.split(".")).with_suffix(".py")
            )
    for file, copy in files.items():
        copy.parent.mkdir(parents=True, exist_ok=True)
        draft = copy.with_name(f".{copy.name}.draft")
        shutil.copyfile(file, draft)  # piece by piece: a recording may be larger than the memory
        draft.replace(copy)
    write_settings(settings, folder / "scenario.yaml")


def write_settings(settings: dict[str, Any], path: Path, about: Iterable[str] = ()) -> None:
    """Write settings as YAML, under comments. Raises `OutputError`."""
    comments = "".join(f"# {line}\n" for line in about)
    replace_file(
        path, (comments + yaml.safe_dump(settings, sort_keys=False, allow_unicode=True)).encode()
    )


def write_outputs(store: Store, runs: Sequence[int], folder: Path, command: Sequence[str]) -> Path:
    """Draw the plots and the report of these runs, and the page that plays the last; returns the
    report's path.
    """
    from priomon_results.plots.run import draw_all  # which the runs of a sweep do without
    from priomon_results.recording import write_run_player
    from priomon_results.report import write_report

    # Half of the time; the verb `plot` draws both.
    pictures = draw_all(store, runs, folder / "plots", png=False)
    report = folder / "report.html"
    film = write_run_player(store, runs[-1], folder / "play.html")
    write_report(store, runs, report, pictures=pictures, command=shlex.join(command), film=film)
    return report


@cache
def code_version() -> str:
    """The version and eight digits of a hash of the source, so that two states of the code never
    pass for one.
    """
    root = Path(__file__).parents[2]
    digest = blake2b(digest_size=4)
    for package in PACKAGES:
        for path in sorted((root / package).rglob("*.py")):
            digest.update(path.read_bytes())
    return f"{__version__}+{digest.hexdigest()}"


@cache
def _commit() -> str:
    """The commit of a checkout, with "-dirty" if it was changed since; empty elsewhere."""
    root = Path(__file__).parents[2]
    command = ["git", "describe", "--always", "--dirty", "--abbrev=12", "--exclude=*"]
    try:
        return (
            subprocess.run(
                command, cwd=root, capture_output=True, text=True, timeout=5
            ).stdout.strip()
            if (root / ".git").exists()
            else ""
        )
    except (OSError, subprocess.SubprocessError):
        return ""


def machine_info() -> dict[str, str]:
    """The machine, the interpreter and the libraries that results may depend on."""
    return {
        "system": f"{platform.system()} {platform.release()} {platform.machine()}",
        "processors": str(os.cpu_count()),
        "python": platform.python_version(),
        "core": "compiled" if IS_COMPILED else "plain Python",
        **({"commit": commit} if (commit := _commit()) else {}),
        **{name: version(name) for name in LIBRARIES},
    }
