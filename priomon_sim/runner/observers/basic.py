"""The small observers of a run. See also replay.py, processes.py and experiments/twin.py."""

from collections.abc import Callable
from dataclasses import dataclass

from priomon_results.measure.summary import Summary, compare_with_baseline
from priomon_sim.runner.interfaces import Prober, Progress, RunObserver, Simulation


@dataclass
class OnStart(RunObserver):
    """Calls a function once the simulation is built and its destination has accepted the run."""

    callback: Callable[[], None]

    def start(self, simulation: Simulation, prober: Prober) -> None:
        self.callback()


@dataclass
class OnProbe(RunObserver):
    """Calls a function after each probe, such as that of a progress bar."""

    callback: Progress

    def start(self, simulation: Simulation, prober: Prober) -> None:
        prober.listeners.append(self.callback)


@dataclass
class Saving(RunObserver):
    """Adds the saving against the summary of a baseline."""

    baseline: Summary

    def finish(self, simulation: Simulation, prober: Prober, summary: Summary) -> None:
        summary["saving_vs_baseline"] = compare_with_baseline(summary, self.baseline)


class KeptState(RunObserver):
    """Keeps the protocol's instances for `Run.state`."""

    state: object

    def finish(self, simulation: Simulation, prober: Prober, summary: Summary) -> None:
        self.state = simulation.driver.protocol_state()
