"""Runs alerting in an agent."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from priomon_monitor.alerts.cluster_outages import OutageReporter
from priomon_monitor.alerts.compat.disk_queries import DiskQueries, query_fullest_disk
from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.downtime import Downtime
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.service import ALERTS_FILE, Alerting
from priomon_monitor.alerts.shared_config import SharedConfig
from priomon_monitor.history.wiring import WithHistory
from priomon_node.settings.reloading import ReloadStep
from priomon_node.state.directory import STORES, SavedFile
from priomon_node.wiring import PeriodicChecks, Tasks, Wiring

if TYPE_CHECKING:
    from priomon_monitor.history.incidents import IncidentLog


class WithAlerts(WithHistory):
    """An agent that alerts."""

    alerting: Alerting
    alerts: AlertEvaluator
    incidents: IncidentLog | None
    messenger: Dispatcher
    shared: SharedConfig


class AlertsWiring(Wiring[WithAlerts]):
    """Evaluates rules, sends notifications, and reports the agent's own problems."""

    async def start(self) -> None:
        program = self.program
        agent, settings = program.agent, program.settings
        alerting = program.alerting = Alerting(
            agent,
            settings.alerts,
            settings.notify,
            program.log,
            program.data_keys.keyring,
            program.page_url,
            None if program.history is None else program.history.series,
        )
        alerting.restore(await program.state.read(ALERTS_FILE))
        alerts = program.alerts = alerting.evaluator
        shared = program.shared = alerting.shared_config
        program.messenger = alerting.dispatcher
        program.shared_state.encrypted += [shared.entries, shared.settings.entries]
        program.majority.follow(alerts.outages)
        alerts.has_lost_configuration = partial(program.state.is_lost, STORES["config"])

        self._downtime = Downtime(agent, settings.state_dir)
        await self._downtime.load()
        self._outage_reporter = OutageReporter(agent, alerts, self._downtime)
        query = partial(query_fullest_disk, agent, program.samples.machine, program.peer_client)
        self._disk_queries = DiskQueries(alerts, query)
        program.messenger.before_send = self._disk_queries.refresh
        self._watch_own_problems()

        program.incidents = None
        if program.history is not None:
            from priomon_monitor.history.incidents import IncidentLog

            program.incidents = IncidentLog(alerts.ledger, program.history, alerts.read_episode)
            alerts.problem_sources.append(program.history.describe_problems)

    def _watch_own_problems(self) -> None:
        program = self.program
        own_problems = program.alerting.own_problems
        own_problems.watch_state("state files", program.state.warnings)
        own_problems.watch_state("configuration", program.shared_state.describe_unreadable)
        program.alerts.problem_sources += program.problem_sources

    def background_tasks(self) -> Tasks:
        program = self.program
        tasks = {
            "saving incidents": program.shared_state.save_incidents,
            "forecasts": program.alerts.run_forecasts,
            "full disks": self._disk_queries.run,
            "messages": program.messenger.run,
            "watchdog pings": program.alerting.watchdog.run,
            "downtime": self._downtime.run,
        }
        if program.incidents is not None:
            tasks["past incidents"] = program.incidents.run
        return tasks

    def periodic_checks(self) -> PeriodicChecks:
        alerting = self.program.alerting
        return {
            "alerts": alerting.evaluator.poll,
            "shared alerting": alerting.shared_config.poll,
            "links": alerting.links.publish,
            "cluster outages": self._outage_reporter.poll,
            "alerts of earlier releases": alerting.upgrade.poll,
        }

    def saved_files(self) -> Sequence[SavedFile]:
        return [self.program.alerting.state_file]

    def reload_steps(self) -> Sequence[ReloadStep]:
        return [
            ReloadStep(lambda new: self.program.alerts.set_local_rules(new.alerts), ("alerts",)),
            ReloadStep(lambda new: self.program.messenger.set_channels(new.notify), ("notify",)),
        ]

    async def finish(self) -> None:
        await self.program.messenger.finish()

    async def close(self) -> None:
        await self._downtime.mark(has_shut_down=True)
