"""The simulator from Python: what `import priomon_sim` offers.

    import priomon_sim as sim

    run = sim.run("scenarios/quick.yaml", nodes=200, gossip={"fanout": 2})
    run.lag_seconds["p99"]      # a measure, by the names of `--json`
    run.table("sample")         # rows, as a data frame if pandas or polars is installed
    run.plot("lag")             # a picture, shown by notebooks
    run.play()                  # the run to watch

Settings are those of a scenario file, and checked like them. A class stands for its name:
gossip={"strategy": MyStrategy}.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from html import escape
from inspect import isclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, cast

from sqlite_utils import Database

from priomon_core.errors import SettingError
from priomon_results.files import Frame, to_data_frame
from priomon_results.formatting import format_count
from priomon_results.overview import overview_rows as main_rows
from priomon_results.plots.chart import Chart
from priomon_results.plots.custom import plot_custom_measures
from priomon_results.plots.groups import group_by_scenario
from priomon_results.plots.render import render_svg, save_chart, save_chart_as
from priomon_results.plots.run import PLOTS
from priomon_results.recording import render_player, write_player
from priomon_results.report import sentences
from priomon_results.schema import TABLES, VIEWS, RunRows
from priomon_results.store import MemoryStore, Store, StoreError
from priomon_results.sweep.plots import plot_measure, plot_overview
from priomon_results.sweep.store import planned_points
from priomon_results.sweep.table import point_section, read_runs, read_table, table_columns
from priomon_sim.protocol import Protocol as Protocol
from priomon_sim.runner.experiment import execute
from priomon_sim.runner.pools import make_pool
from priomon_sim.runner.processes import Process, Processes
from priomon_sim.runner.progress import run_progress, sweep_progress
from priomon_sim.runner.replay import ReplayRecorder
from priomon_sim.scenario.document import Scenario, validate_source, warn_about_units
from priomon_sim.scenario.yaml_source import Location, Source, YamlPath, read_yaml
from priomon_sim.sweeps.plan import make_plan
from priomon_sim.sweeps.resume import explain_restart
from priomon_sim.sweeps.run import FailedRunsError, describe_failures, run_sweep, store_plan

MAX_NOTEBOOK_POINTS = 50  # that a notebook shows


class Figure:
    """A chart that notebooks show."""

    def __init__(self, chart: Chart) -> None:
        self._chart = chart

    def __repr__(self) -> str:
        return self._chart.title

    def _repr_svg_(self) -> str:
        return render_svg(self._chart)

    def save(self, path: str | Path, width: str = "", title: bool = True) -> None:
        """Write the chart as SVG, PDF or PNG, depending on the extension. A name without one gives
        both SVG and PNG.

        `save("lag.pdf", width="85 mm", title=False)` fits a column of a paper. Raises
        `SettingError` and `OutputError`.
        """
        if Path(path).suffix:
            save_chart_as(self._chart, Path(path), width, title)
        else:
            save_chart(self._chart, Path(path), width=width, title=title)


class Replay:
    """A run that can be watched in a notebook, or in a browser once it is saved."""

    def __init__(self, recording: bytes, title: str) -> None:
        self._recording = recording
        self._title = title

    def __repr__(self) -> str:
        return f"{self._title}, to be watched"

    def _repr_html_(self) -> str:
        return (
            f'<iframe srcdoc="{escape(render_player(self._recording, self._title))}" width="100%" '
            'height="700" frameborder="0"></iframe>'
        )

    def save(self, path: str | Path) -> None:
        """Write it as an HTML file that works by itself. Raises `OutputError`."""
        write_player(self._recording, self._title, Path(path))


class Run:
    """The result of a run. Its measures are attributes; `run.summary` has them all, under the names
    of `--json`.

    `run.db` is a `sqlite_utils.Database` with the tables and views of this run. It is a copy in
    memory, so you can change it freely.
    """

    def __init__(self, rows: RunRows, recording: bytes, db: Database | None = None) -> None:
        if db is not None:
            self.db = db
        self._rows = rows
        self._recording = recording
        self.summary: Mapping[str, Any] = rows.run.summary

    def __getattr__(self, name: str) -> Any:
        try:
            return self.__dict__["summary"][name]
        except KeyError:
            raise AttributeError(f"a run has no measure {name!r}; `run.summary` has all") from None

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *self.summary]

    def __repr__(self) -> str:
        return " ".join(
            [*sentences(self._rows.run), *(f"Note: {note}." for note in self._rows.run.notes)]
        )

    def _repr_html_(self) -> str:
        return _page(repr(self), [], main_rows(self._rows.run))

    def table(self, name: str) -> Frame:
        """Return a table or view, such as "sample"; docs/settings.md lists them.

        Raises `StoreError` for an unknown one.
        """
        if name in VIEWS:
            rows = list(self.db.view(name).rows)
            return to_data_frame(
                {
                    column.name: [row[column.name] for row in rows]
                    for column in self.db.view(name).columns
                }
            )
        if name not in TABLES:
            raise StoreError(
                f"there is no table {name!r}; expected one of {', '.join([*TABLES, *VIEWS])}"
            )
        return to_data_frame(self._rows.rows(name))

    def plot(self, name: str, *others: Run) -> Figure:
        """Draw a plot of the report, such as "lag", or a custom measure, with other runs beside
        this one.

        Raises `SettingError`.
        """
        runs = [self._rows, *(run._rows for run in others)]
        plots = {plot.name: plot for plot in PLOTS}
        custom = self.summary.get("custom_measures", {})
        if name in custom:
            return Figure(plot_custom_measures(group_by_scenario(runs), only=name))
        if name not in plots:
            raise SettingError(
                f"there is no plot {name!r}; expected one of {', '.join([*plots, *custom])}"
            )
        return Figure(plots[name].draw(runs))

    def play(self) -> Replay:
        """The run to watch: how news travels from node to node."""
        return Replay(self._recording, self._rows.run.scenario)


class Sweep:
    """What many runs came to, as `table`: a row per point and measure, with median, quartiles and
    95 % interval over the seeds.

    `runs` has a row per point and seed instead, with a column per measure. `db` is a copy of the
    store as a `sqlite_utils.Database`.
    """

    def __init__(self, store: Store) -> None:
        self.db = MemoryStore(store).db
        self._found = read_table(store)
        self.table: Frame = to_data_frame(table_columns(self._found))
        self.runs: Frame = to_data_frame(read_runs(store))

    def __repr__(self) -> str:
        return (
            f"{format_count(len(self._found.points()), 'point')} with "
            f"{format_count(self._found.seeds, 'seed')} each; `table` has all measures"
        )

    def _repr_html_(self) -> str:
        section = point_section(self._found, MAX_NOTEBOOK_POINTS)
        return _page(f"{section.title}. {section.note}", section.headings, section.rows)

    def plot(self, x: str = "", y: str = "", by: str | None = None) -> Figure:
        """An overview, or a measure over a setting: `plot("gossip.fanout", "lag p99",
        by="network.loss")`.
        """
        return Figure(
            plot_measure(self._found, x, y, by) if x and y else plot_overview(self._found)
        )


def _page(text: str, headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A text above a table, as notebooks show them."""
    lines = ["".join(f"<th>{escape(name)}</th>" for name in headings)]
    lines += (
        "".join(f"<td style='text-align: left'>{escape(cell)}</td>" for cell in row) for row in rows
    )
    return f"<p>{escape(text)}</p><table>{''.join(f'<tr>{line}</tr>' for line in lines if line)}</table>"


def load(file: str | Path | Scenario | None = None, /, **settings: Any) -> Scenario:
    """Return the scenario of a file, or a loaded one, with `settings` applied.

    Raises `ScenarioError` that lists every problem.
    """
    source, folder = _written(file, settings)
    return validate_source(source, folder)


def run(
    file: str | Path | Scenario | None = None,
    /,
    *,
    processes: Sequence[Process] = (),
    restarts: int = 1,
    folder: str | Path | None = None,
    quiet: bool = False,
    **settings: Any,
) -> Run:
    """Run the scenario that `load` returns. With a `folder`, the run is stored there for `reopen`.
    Raises `PriomonError`.

    `topology` may be a networkx graph. `processes` are SimPy generator functions of `(env,
    cluster)`; they may restart each node up to `restarts` times. See docs/python.md.
    """
    if not isinstance(processes, Sequence) or not isinstance(restarts, int) or restarts < 0:
        raise SettingError(
            "expected processes as a list of generator functions, "
            "and restarts as a whole number from 0"
        )
    chosen = file if isinstance(file, Scenario) and not settings else load(file, **settings)
    with _kept(folder, f"{chosen.name}.db") as store, run_progress(chosen, quiet) as progress:
        started = Processes(processes, restarts) if processes else None
        number, _ = execute(chosen, store, progress, witness=ReplayRecorder(), processes=started)
        return _held(store, number)


def sweep(
    file: str | Path | Scenario | None = None,
    /,
    *,
    grid: Mapping[str, Sequence[Any]],
    seeds: int = 6,
    jobs: int = 1,
    folder: str | Path | None = None,
    quiet: bool = False,
    **settings: Any,
) -> Sweep:
    """Run every combination of the values in `grid`, by the paths of settings: {"gossip.fanout":
    [1, 2]}.

    Medians have 95 % intervals from six `seeds` on.

    With a `folder` it is kept there, for `reopen`; the same call goes on after an interruption, and
    runs only what is missing.

    Raises `PriomonError`, also if all runs failed. If only some did, they are missing in the
    result, and stderr says why.

    With more than one of `jobs`, processes share the runs. They import the script that asks for it,
    which must therefore do so below `if __name__ == "__main__":`, and know no classes of a
    notebook.
    """
    named = {path: [_plain(value) for value in values] for path, values in grid.items()}
    planned = make_plan(*_written(file, settings | {"sweep": {"grid": named, "seeds": seeds}}))
    with _kept(folder, f"{planned.scenario.name}-sweep.db") as store:
        if not quiet and (reason := explain_restart(planned, store)):
            print(f"note: {reason}", file=sys.stderr)
        number = store_plan(planned, store)
        with (
            closing(make_pool(planned.base, "processes" if jobs > 1 else "serial", jobs)) as pool,
            sweep_progress(planned.scenario.name, quiet) as progress,
        ):
            state = run_sweep(number, store, pool, progress)
        if failures := planned_points(store, number, ["failed"]):
            told = "\n".join(
                [f"{state.failed:,} of {state.total:,} runs failed:", *describe_failures(failures)]
            )
            if state.failed == state.total:
                raise FailedRunsError(told)
            print(told, file=sys.stderr)
        return Sweep(store)


def reopen(path: str | Path) -> Run | Sweep:
    """What a database holds that `run`, `sweep` or the command line wrote: the sweep that was begun
    last, or else the last complete run.

    Raises `StoreError`.
    """
    with Store(path, readonly=True) as store:
        return Sweep(store) if store.query("SELECT 1 FROM sweep") else _held(store, store.run().id)


def _held(store: Store, number: int) -> Run:
    """A run with all its rows, which outlive the store."""
    copy = MemoryStore(store, number)
    return Run(copy.load(number), store.recording(number) or b"", copy.db)


@contextmanager
def _kept(folder: str | Path | None, name: str) -> Iterator[Store]:
    """The database `name` in a folder that is made if it is missing, or in one that is forgotten
    afterwards.
    """
    with ExitStack() as opened:
        place = Path(opened.enter_context(TemporaryDirectory()) if folder is None else folder)
        place.mkdir(parents=True, exist_ok=True)
        yield opened.enter_context(Store(place / name))


def _written(
    file: str | Path | Scenario | None, settings: Mapping[str, Any]
) -> tuple[Source, Path]:
    """Return the settings of a file or scenario with `settings` applied, and the folder that their
    paths are relative to.
    """
    if isinstance(file, Scenario):
        source, folder = file.source(), file.locate("")
    elif file is None:
        source, folder = Source({"name": "notebook"}, {}, {(): Location("settings")}), Path()
        source.put(("workload",), {"kind": "synthetic"}, Location("workload"), Location("workload"))
    else:
        source, folder = read_yaml(Path(file)), Path(file).parent
        source.data.setdefault("name", Path(file).stem)
    for path, value in _leaves((), _with_graph(settings)):
        source.put(
            cast(tuple[str, ...], path), _plain(value), Location("settings"), Location("settings")
        )
    warn_about_units(source)
    return source, folder


def _with_graph(settings: Mapping[str, Any]) -> Mapping[str, Any]:
    """Write out a networkx graph, given as `topology=G` or `topology={"graph": G, ...}`.

    It also sets the default for `nodes`.
    """
    topology = settings.get("topology")
    options = dict(topology) if isinstance(topology, Mapping) else {"graph": topology}
    graph = options.pop("graph", None)
    if graph is None or not hasattr(graph, "is_directed"):
        return settings
    names = {vertex: vertex if isinstance(vertex, int) else str(vertex) for vertex in graph}
    edges = []
    for a, b, data in graph.edges(data=True):
        attributes = {
            str(name): value if isinstance(value, int | float) else str(value)
            for name, value in data.items()
        }
        edges.append([names[a], names[b], attributes])
    written = {
        "kind": "graph",
        "vertices": [*names.values()],
        "edges": edges,
        "directed": graph.is_directed(),
    }
    return {"nodes": len(graph), **settings, "topology": written | options}


def _leaves(path: YamlPath, settings: Any) -> Iterator[tuple[YamlPath, Any]]:
    """Every setting with its path.

    A mapping with a `kind` replaces what was there, others change it key by key.
    """
    if isinstance(settings, Mapping) and (settings or not path) and "kind" not in settings:
        for name, value in settings.items():
            yield from _leaves((*path, name), value)
    else:
        yield path, settings


def _plain(value: Any) -> Any:
    """A value as YAML has it."""
    if isclass(value):
        module, name = value.__module__, value.__qualname__
        if getattr(sys.modules[module], name, None) is not value:
            raise SettingError(f"{name}: expected a class at the top of its module or notebook")
        return f"{module}:{name}"
    if isinstance(value, Mapping):
        return {name: _plain(inner) for name, inner in value.items()}
    if isinstance(value, (list, tuple, range)):
        return [_plain(inner) for inner in value]
    return (
        value.item() if hasattr(value, "item") else str(value) if isinstance(value, Path) else value
    )
