"""Wires the parts of alerting together, and saves their state in alerts.json."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.delivery.links import PageLinks
from priomon_monitor.alerts.evaluation import wrong_clock
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.evaluation.forecasts import SeriesReader
from priomon_monitor.alerts.evaluation.lifecycle import SavedAlerts
from priomon_monitor.alerts.own_problems import OwnProblems
from priomon_monitor.alerts.shared_config import SharedConfig
from priomon_monitor.alerts.state_file import ALERTS_FILE, dump_state
from priomon_monitor.alerts.watchdog import Watchdog
from priomon_node.agent import Agent
from priomon_node.network.keys import Keyring
from priomon_node.runtime.logs import Log
from priomon_node.settings.channels import Channel
from priomon_node.settings.rules import CLOCK_WRONG, Rule
from priomon_node.state.directory import SavedFile

# The interval between saves while an alert is pending. After a crash the saved state is then recent
# enough for the alert's wait time to continue instead of restarting.
PENDING_SAVE_SECONDS = 30


class Alerting:
    """All alerting components of one agent.

    The arguments are passed on to `AlertEvaluator`, `Dispatcher` and `SharedConfig`.
    """

    def __init__(
        self,
        agent: Agent,
        rules: Sequence[Rule],
        channels: Sequence[Channel],
        log: Log,
        keyring: Callable[[], Keyring | None],
        page_url: Callable[[], str],
        read_history: SeriesReader | None = None,
    ) -> None:
        self._agent = agent
        self.evaluator = AlertEvaluator(agent, rules, log.report, read_history)
        self.own_problems = OwnProblems(agent.node.stores.status)
        self.evaluator.add_source(self.own_problems)
        self.links = PageLinks(agent, self.evaluator, page_url)
        self.dispatcher = Dispatcher(agent, self.evaluator, channels, log, self.links.choose_url)
        self.shared_config = SharedConfig(agent, self.evaluator, self.dispatcher, keyring)
        self.watchdog = Watchdog(agent, self.evaluator, self.dispatcher, self.shared_config)
        self.evaluator.problem_sources.append(self.watchdog.warnings)
        clock = wrong_clock.WrongClock(agent)
        self.own_problems.watch(CLOCK_WRONG, "clock", clock.find, wrong_clock.RECOVERY)
        content = partial(dump_state, self.evaluator, agent)
        self.state_file = SavedFile(ALERTS_FILE, content, self._change_mark)
        # The first evaluation must not mistake a shared rule for a removed one.
        self.shared_config.apply()

    def restore(self, saved: SavedAlerts | None) -> None:
        """Restore the alerts that were saved before a restart."""
        if saved is not None:
            self.evaluator.alerts = saved.on_agent_clock(
                self._agent.now_ns(), self._agent.store_time()
            )

    def _change_mark(self) -> object:
        """Return a value that changes whenever the state file alerts.json needs to be written."""
        states = {
            incident: (alert.state, alert.rule.severity, alert.part)
            for incident, alert in self.evaluator.alerts.items()
        }
        has_pending = any(alert.state == "pending" for alert in self.evaluator.alerts.values())
        period = self._agent.store_time() // PENDING_SAVE_SECONDS if has_pending else None
        return states, period
