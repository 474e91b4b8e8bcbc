"""Runs one scenario at a time in a thread: live, then simulated, then compared.

Pages read its progress.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path
from threading import Event, Lock, Thread
from urllib.parse import quote

from priomon_core.errors import PriomonError
from priomon_lab.orchestrator.agents import LogLine, Member
from priomon_lab.orchestrator.live import AGENT_TIMEOUT_SECONDS, LiveRun, check_live_scenario
from priomon_lab.orchestrator.progress import Phase, Progress
from priomon_lab.orchestrator.validation import expand_seeds, validate
from priomon_results.files import OutputError
from priomon_sim.runner.experiment import InterruptedRunError
from priomon_sim.scenario.document import Scenario, load

# Provides those of one run; an event stops the wait.
AgentProvider = Callable[[Scenario, LogLine, Event], AbstractContextManager[Sequence[Member]]]


class ConflictError(PriomonError):
    """This cannot be done now: a run is going on, or none is."""


class RunManager:
    """The runs of an orchestrator. Results go to folders in `results`, and log lines to `echo`."""

    def __init__(
        self, results: Path, agents: AgentProvider, echo: LogLine = lambda line: None
    ) -> None:
        self.progress = Progress()
        self.url = ""
        """The address of the pages, once they are served."""
        self._results = results
        self._agents = agents
        self._echo = echo
        self._starting = Lock()
        self._stop = Event()
        self._thread: Thread | None = None
        self._live: LiveRun | None = None
        self._unheard: set[int] = set()

    def start(self, path: Path, overrides: Sequence[tuple[str, str]] = ()) -> Progress:
        """Start a run of a scenario file and return at once. `overrides` are as in `--set`, but may
        not name files.

        Raises `ConflictError` during a run, `OutputError` if results cannot be written, and
        `ScenarioError` or `SettingError` for a scenario that is wrong or that agents cannot run.
        """
        with self._starting:
            if self._thread is not None and self._thread.is_alive():
                raise ConflictError(
                    f"{self.progress.scenario} is running already; stop it first, "
                    "or wait until it has ended"
                )
            scenario = load(path, overrides, trusted=False)
            check_live_scenario(scenario)
            scenarios = [scenario] if "seed" in dict(overrides) else expand_seeds(scenario)
            folder = self._results / scenario.name
            check_writable(folder)
            self._stop = Event()
            self.progress = Progress(
                number=self.progress.number + 1,
                scenario=scenario.name,
                seed=scenario.seed,
                node_count=scenario.nodes,
                duration_seconds=scenario.duration / 1e9,
                folder=scenario.name,
            )
            self._enter("gathering", f"waiting for {scenario.nodes} agents")
            settings = [word for setting in overrides for word in ("--set", "=".join(setting))]
            command = ["python", "-m", "priomon_lab", "cluster", str(path), *settings]
            self._thread = Thread(target=self._run, args=(scenarios, folder, command), name="run")
            self._thread.start()
            return self.progress

    def stop(self) -> None:
        """End the run soon and keep what it observed. Raises `ConflictError` if there is none."""
        if self._thread is None or not self._thread.is_alive():
            raise ConflictError("nothing is running")
        self._stop.set()

    def close(self) -> None:
        """Stop the run, if there is one, and wait for its end."""
        self._stop.set()
        if self._thread is not None:
            self._thread.join()

    def _run(self, scenarios: Sequence[Scenario], folder: Path, command: Sequence[str]) -> None:
        try:
            pairs, found = validate(
                scenarios, self._provide, folder, self._watch, self._stop, command, self._begin
            )
        except InterruptedRunError as error:
            self._enter("interrupted", str(error))
        except Exception as error:
            ours = isinstance(error, PriomonError)
            problem = (
                str(error)
                if ours
                else f"a fault of the orchestrator: {type(error).__name__}: {error}"
            )
            self.progress = replace(self.progress, problem=problem)
            self._enter("failed", problem)
            if not ours:
                raise  # for its traceback
        else:
            objection = None
            for live, _ in pairs:
                examination = live["examination"]
                self._say(f"checkers: {examination['verdict']}")
                if examination["finding"] is not None:
                    objection = examination["verdict"]
            self.progress = replace(
                self.progress,
                inside=found.inside,
                inconclusive=found.inconclusive,
                problem=objection,
            )
            self._enter("complete", f"live and simulated are compared; {found.verdict}")
            if self.url:
                self._echo(f"see the comparison at {self.url}/runs/{quote(folder.name)}")
        finally:
            self._live = None

    def _provide(self, scenario: Scenario) -> AbstractContextManager[Sequence[Member]]:
        return self._agents(scenario, self._say, self._stop)

    @contextmanager
    def _watch(self, scenario: Scenario, mode: str) -> Iterator[Callable[[int], None]]:
        if mode == "live":
            if scenario.seed != self.progress.seed:
                self.progress = replace(
                    self.progress, seed=scenario.seed, coverage=None, nodes=(), points=()
                )
                self._say(f"the run is repeated with seed {scenario.seed}")
            self._enter("live", "the agents begin")
            yield self._look_on
            self._say("the agents have ended")
        else:
            self._enter("simulated", "the same is simulated")
            yield self._simulated
            took = time.monotonic() - self.progress.since
            self._enter(
                "reporting", f"simulated in {took:.1f} s; pictures and the report are drawn"
            )

    def _begin(self, run: LiveRun) -> None:
        self._live, self._unheard = run, set()
        self.progress = replace(self.progress, picture=run.topology_layout())

    def _look_on(self, now: int) -> None:
        latest = None if self._live is None else self._live.latest_probe()
        if latest is None:
            return
        before, (seconds, coverage, nodes) = self.progress.coverage, latest
        self.progress = self.progress.with_probe(seconds, coverage, nodes)
        if coverage == 1.0 and before != 1.0:
            self._say(f"every node knows every other, at {seconds:g} s")
        unheard = {
            number
            for number, node in enumerate(nodes)
            if node["unheard_seconds"] > AGENT_TIMEOUT_SECONDS
        }
        for node in (nodes[number] for number in sorted(unheard ^ self._unheard)):
            silence = node["unheard_seconds"]
            state = (
                f"has not answered for {silence:.0f} s"
                if silence > AGENT_TIMEOUT_SECONDS
                else "answers again"
            )
            self._say(f"{node['name']} at {node['agent']} {state}")
        self._unheard = unheard

    def _simulated(self, now: int) -> None:
        if self._stop.is_set():
            raise KeyboardInterrupt  # what ends a simulation early, and keeps what it has computed
        self.progress = replace(self.progress, t_seconds=now / 1e9)

    def _enter(self, phase: Phase, line: str) -> None:
        self.progress = self.progress.with_phase(phase, line)
        self._echo(line)

    def _say(self, line: str) -> None:
        self.progress = self.progress.with_log_line(line)
        self._echo(line)


def check_writable(folder: Path) -> None:
    """Create a folder if needed and raise `OutputError` if files cannot be written there."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryFile(dir=folder):
            pass
    except OSError as error:
        raise OutputError(
            f"{folder}: results cannot be written here ({error.strerror}); "
            "give the orchestrator's user the right to, or choose another"
            " folder with --results"
        ) from error
