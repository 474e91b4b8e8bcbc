"""The format of alerts.json, and the notifications that releases before 0.4.0 left in it."""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b
from typing import Any, NamedTuple

from priomon_core.alerting.freshness import Standing
from priomon_core.alerting.incidents import CUT_OFF
from priomon_core.alerting.receipts import UNCONFIRMED, Receipt
from priomon_core.alerting.records import expire_records
from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.evaluation.lifecycle import SavedAlerts, dump_alerts, parse_alerts
from priomon_node.agent import Agent
from priomon_node.runtime.unicode import repair_json
from priomon_node.settings.channels import Channel
from priomon_node.state.file import Stored, unchanged

Backlogs = dict[str, list[str]]  # the incidents that each channel has missed, by its address's hash


class SavedState(NamedTuple):
    """The content of alerts.json."""

    alerts: SavedAlerts
    backlogs: Backlogs  # only in files of 0.3.0


def _parse_state(content: Mapping[str, Any]) -> SavedState:
    backlogs = {str(channel): list(map(str, keys)) for channel, keys in content["owed"].items()}
    saved = repair_json(content["alerts"])  # before 0.5.0, a rule's advice could be invalid text
    alerts = SavedAlerts(float(content["unix_seconds"]), parse_alerts(saved))
    return SavedState(alerts, backlogs)


ALERTS_FILE = Stored("alerts.json", _parse_state, (unchanged,))


def dump_state(evaluator: AlertEvaluator, agent: Agent) -> dict[str, Any]:
    """Return the content of alerts.json."""
    alerts = dump_alerts(evaluator.alerts, agent.now_ns())
    return {"unix_seconds": agent.store_time(), "alerts": alerts, "owed": {}}


class OldRecords:
    """Carries over the notifications that an agent before 0.4.0 had sent, or still had to send."""

    def __init__(
        self, agent: Agent, evaluator: AlertEvaluator, dispatcher: Dispatcher, backlogs: Backlogs
    ) -> None:
        self.backlogs = backlogs
        self._agent = agent
        self._evaluator = evaluator
        self._dispatcher = dispatcher
        self._checked: object = None

    def poll(self) -> None:
        """Convert what can be converted. Call this once a second."""
        ledger, now = self._evaluator.ledger, self._agent.now_ns()
        for channel, sender in self._dispatcher.senders.items() if self.backlogs else ():
            # With this receipt, the channel is owed the incident's current state.
            missed = dict.fromkeys(
                self.backlogs.pop(_fingerprint(channel), ()), Receipt(1, UNCONFIRMED)
            )
            if missed.pop(CUT_OFF, None):  # its key named no machine
                missed[f"{CUT_OFF} {self._agent.identity.name}"] = Receipt(1, UNCONFIRMED)
            ledger.put_receipts(sender.outbox.channel, missed, now)

        changes = ledger.store.changes
        if changes != self._checked and self._evaluator.freshness.standing(now) == Standing.CURRENT:
            self._checked = changes
            ledger.refresh(now)
            expire_records(ledger.store, ledger.firing, now)


def _fingerprint(channel: Channel) -> str:
    address = f"{channel.name}:{channel.target}".encode(errors="backslashreplace")
    return blake2b(address, digest_size=8).hexdigest()
