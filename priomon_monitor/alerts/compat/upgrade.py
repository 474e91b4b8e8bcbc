"""Alerting beside agents of earlier releases, and with the state that they saved.

Agents before 0.4.0 keep a record of notifications of their own; see
`priomon_core.alerting.compat`.
"""

from __future__ import annotations

from hashlib import blake2b

from priomon_core.alerting.compat import expire_records, find_resolution
from priomon_core.alerting.episodes import Cleared, resolve
from priomon_core.alerting.freshness import Standing
from priomon_core.alerting.incidents import CUT_OFF
from priomon_core.alerting.receipts import UNCONFIRMED, Receipt
from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.service import Backlogs
from priomon_monitor.alerts.wording import Reason
from priomon_node.agent import Agent
from priomon_node.cluster import releases
from priomon_node.settings.channels import Channel


class Upgrade:
    """Carries over the notifications that an agent before 0.4.0 had sent, or still had to send."""

    def __init__(self, agent: Agent, evaluator: AlertEvaluator, dispatcher: Dispatcher) -> None:
        self.backlogs: Backlogs = {}
        self._agent = agent
        self._evaluator = evaluator
        self._dispatcher = dispatcher
        self._checked: object = None

    def end_resolved_episodes(self) -> None:
        """End the episodes that were resolved during a downgrade. Call this at start-up.

        Older agents keep the episodes in their store, but never change them.
        """
        ledger, now = self._evaluator.ledger, self._agent.now_ns()
        ledger.refresh(now)
        ended = {}
        for key in ledger.firing.keys() - self._evaluator.alerts.keys():
            record, episode = find_resolution(ledger.store, key, now), ledger.firing[key]
            if record is not None and record.counter > ledger.episode_stamp(key).counter:
                cleared = Cleared(Reason.RECOVERED.value, evidence=episode.evidence)
                resolved = resolve(episode, cleared, int(self._agent.unix_time()) - record.age)
                ended[key] = resolved._replace(written=0)
        ledger.put_episodes(ended, now)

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

        inputs = ledger.store.changes, self._agent.replica.roster
        if inputs != self._checked and self._evaluator.freshness.standing(now) == Standing.CURRENT:
            self._checked = inputs
            if not any(each.lacks(releases.EPISODES) for each in self._evaluator.machines.values()):
                ledger.refresh(now)
                expire_records(ledger.store, ledger.firing, now)


def _fingerprint(channel: Channel) -> str:
    address = f"{channel.name}:{channel.target}".encode(errors="backslashreplace")
    return blake2b(address, digest_size=8).hexdigest()
