"""Calls the hooks that measure a `Protocol` in a simulation."""

from priomon_core.config import GossipSettings
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.lean_driver import LeanDriver
from priomon_sim.protocol import ClusterObserver, call_hook
from priomon_sim.user_code.hooks import find_hook

MEASURE_HOOKS = ("measure", "measure_cluster", "measure_event")


class MeasureHooks:
    """The measuring hooks of the class that the nodes of `driver` run."""

    def __init__(
        self, driver: Driver | LeanDriver, protocol_class: type, settings: GossipSettings
    ) -> None:
        self._driver = driver
        self._observer = None
        if any(find_hook(protocol_class, name) for name in MEASURE_HOOKS):
            self._observer = ClusterObserver(
                protocol_class, settings, driver.measures, len(driver.running), driver.clock.stop
            )

    def measure(self) -> None:
        """Let each running node record its measures, and pass their reports to the observer."""
        now = int(self._driver.clock.now)
        if self._observer is None:
            self._driver.measures.take_events(now)  # they would pile up
            return
        reports = {
            node: call_hook(protocol, "measure", self._driver.clocks.to_local(node, now))
            for node, protocol in self._driver.protocol_state().items()
        }
        self._observer.measure(reports, now)

    def end(self) -> None:
        """Tell the observer that the run is over."""
        if self._observer is not None:
            self._observer.end(int(self._driver.clock.now))
