"""Sends the notifications that this agent is responsible for.

There are two groups of channels, called audiences: those in this machine's setting `notify`, and
those of the whole cluster. For each audience, a `Notifier` agrees with the other agents on which
agent sends what. A notification counts as sent once one channel has delivered it. If none has,
another agent takes over.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from hashlib import blake2b

from priomon_core.cluster.incidents import CLUSTER, CUT_OFF, MACHINES, AlertDetails
from priomon_core.cluster.notifier import Change, Notifier
from priomon_core.config import SECOND
from priomon_node.agent import Agent
from priomon_node.alerts import ChannelError
from priomon_node.alerts.channel_sender import ChannelSender
from priomon_node.alerts.delivery.channel import Message, Part, SubprocessTransport, Transport
from priomon_node.alerts.evaluator import AlertEvaluator
from priomon_node.alerts.message import compose_message, describe_incident, make_test_part
from priomon_node.concurrency import sleep_until_tick
from priomon_node.logs import Log
from priomon_node.machines import Json
from priomon_node.settings.channels import Channel
from priomon_node.settings.rules import severity_rank

TICK_SECONDS = 1.0
# These channels consider an alert resolved unless it is repeated.
REPEATING_CHANNELS = ("alertmanager",)
REPEAT_INTERVAL_NS = 60 * SECOND

Backlogs = dict[str, dict[str, Part]]  # by the fingerprint of a channel, then by incident


class Dispatcher:
    """The sender of notifications for the alerts that `evaluator` finds.

    `channels` are this machine's own channels. `page_url` returns the address of its web page.
    """

    def __init__(
        self,
        agent: Agent,
        evaluator: AlertEvaluator,
        channels: Sequence[Channel],
        log: Log,
        page_url: Callable[[], str],
        transport: Transport | None = None,
    ) -> None:
        self._agent = agent
        self._evaluator = evaluator
        self._log = log
        self._page_url = page_url
        self._transport = transport or SubprocessTransport()
        self._senders: dict[Channel, ChannelSender] = {}
        self._restored: Backlogs = {}  # from the state file, for channels that are not in use yet

        # The following dictionaries are keyed by audience.
        self._notifiers = {
            audience: Notifier(agent.node, evaluator.outages, audience)
            for audience in (MACHINES, CLUSTER)
        }
        self._channels: dict[str, Sequence[Channel]] = {MACHINES: (), CLUSTER: ()}
        self._repeated_at = {MACHINES: 0, CLUSTER: 0}
        # New incidents that no channel has delivered.
        self._undelivered: dict[str, dict[str, Part]] = {MACHINES: {}, CLUSTER: {}}

        self.set_channels(channels)
        evaluator.problem_sources.append(self._describe_failures)

    @property
    def channels(self) -> list[Channel]:
        """All channels, starting with this machine's own."""
        return list(self._senders)

    def set_channels(self, channels: Sequence[Channel], audience: str = MACHINES) -> None:
        """Replace this machine's or the cluster's notification channels, as `audience` selects."""
        self._channels[audience] = channels
        unused = self._senders
        self._senders = {}
        for channel in dict.fromkeys([*self._channels[MACHINES], *self._channels[CLUSTER]]):
            existing = unused.pop(channel, None)
            self._senders[channel] = existing or self._create_sender(channel)
        for sender in unused.values():
            if sender.backlog:
                sender.log_lost(list(sender.backlog.values()))
        self._assign_restored_backlogs()

    def _create_sender(self, channel: Channel) -> ChannelSender:
        return ChannelSender(
            channel, self._transport, self._compose, self._still_true, self._log, self._agent.now_ns
        )

    def backlogs(self) -> Backlogs:
        """Return the notifications that each channel has yet to deliver, for the state file."""
        return {
            _fingerprint(channel): sender.backlog | sender.unconfirmed
            for channel, sender in self._senders.items()
            if sender.backlog or sender.unconfirmed
        }

    def restore(self, backlogs: Backlogs) -> None:
        """Resume the retries that were saved before a restart."""
        self._restored = dict(backlogs)
        self._assign_restored_backlogs()

    def _assign_restored_backlogs(self) -> None:
        if self._restored:
            for channel, sender in self._senders.items():
                sender.backlog |= self._restored.pop(_fingerprint(channel), {})

    def _senders_of(self, audience: str) -> list[ChannelSender]:
        """Return the senders for this machine's or the cluster's channels, as `audience` selects.

        A channel that is configured in both places counts as the cluster's, so that the channel
        does not get every message twice.
        """
        excluded = self._channels[CLUSTER] if audience == MACHINES else ()
        channels = dict.fromkeys(self._channels[audience])
        return [self._senders[channel] for channel in channels if channel not in excluded]

    async def run(self) -> None:
        """Check every second for notifications to send."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                await sleep_until_tick(TICK_SECONDS)
                if self._evaluator.is_stale():
                    continue
                states = self._evaluator.incident_states()
                for audience in self._notifiers:
                    self._dispatch(audience, states, tasks)
                self._agent.flush()  # the notifiers may have written leases and records

    def _dispatch(
        self, audience: str, states: Mapping[str, bool | None], tasks: asyncio.TaskGroup
    ) -> None:
        """Start the notifications, retries and repeats that are due for one group of channels.

        `audience` selects the group: this machine's own channels or the cluster-wide ones.
        """
        notifier = self._notifiers[audience]
        senders = self._senders_of(audience)
        evaluator = self._evaluator
        now = self._agent.now_ns()
        if not any(sender.may_send for sender in senders):
            self._stand_by(audience, states, now)
            return

        active = {key for key, alert in evaluator.alerts.items() if alert.state != "resolved"}
        notifier.adopt(active, now)
        # If the only channel fails, another agent takes over anyway.
        notifier.has_failing_channel = len(senders) > 1 and any(each.is_failing for each in senders)
        changes = notifier.due_changes(
            states,
            now,
            self._escalated(notifier, now),
            evaluator.unconfirmed_resolutions(),
            evaluator.last_held_times(),
        )
        if changes:
            tasks.create_task(self._send(audience, senders, changes))

        if self._undelivered[audience] or any(sender.backlog for sender in senders):
            self._drop_outdated(audience, senders, now)
        for sender in senders:
            if states and sender.start_retry():  # `states` is empty before the first evaluation
                tasks.create_task(self._retry(notifier, sender))

        repeating = [sender for sender in senders if sender.channel.name in REPEATING_CHANNELS]
        if repeating and now - self._repeated_at[audience] >= REPEAT_INTERVAL_NS:
            self._repeated_at[audience] = now
            may_be_cut_off = states.get(CUT_OFF, False) is not False
            tasks.create_task(self._repeat(notifier, repeating, may_be_cut_off))

    def _stand_by(self, audience: str, states: Mapping[str, bool | None], now: int) -> None:
        """Let other agents send what is due, because none of this agent's channels can send."""
        notifier = self._notifiers[audience]
        senders = self._senders_of(audience)
        has_missed_repeat = (
            any(sender.channel.name in REPEATING_CHANNELS for sender in senders)
            and now - self._repeated_at[audience] >= 2 * REPEAT_INTERVAL_NS
        )
        # Only an incident's owner repeats it, and other machines may have channels that need that.
        if has_missed_repeat or (audience == MACHINES and not senders):
            notifier.release(now)
        notifier.release_due(
            states,
            now,
            self._escalated(notifier, now),
            self._evaluator.unconfirmed_resolutions(),
            self._evaluator.last_held_times(),
        )
        if not senders:
            alerts = self._evaluator.alerts.items()
            ended = {key: alert.ended_at for key, alert in alerts if alert.state == "resolved"}
            notifier.close_abandoned(ended, now)

    def _escalated(self, notifier: Notifier, now: int) -> set[str]:
        """Return the firing incidents whose severity has risen since their last notification."""
        escalated = set()
        for incident, alert in self._evaluator.alerts.items():
            if alert.state != "firing":
                continue
            sent = notifier.log.get(incident, now).details
            if sent and severity_rank(alert.rule.severity) > severity_rank(sent.severity):
                escalated.add(incident)
        return escalated

    def _drop_outdated(self, audience: str, senders: Sequence[ChannelSender], now: int) -> None:
        """Drop the failed notifications that are no longer true, and log them as lost."""
        records = self._notifiers[audience].log
        undelivered = self._undelivered[audience]
        lost = []
        for incident in list(undelivered):
            alert = self._evaluator.alerts.get(incident)
            if records.get(incident, now).state.is_firing:
                del undelivered[incident]  # a later attempt succeeded, here or on another agent
            elif alert is None or alert.state == "resolved":
                lost.append(undelivered.pop(incident))
        open_incidents = records.open(now)
        for sender in senders:
            sender.drop_superseded(open_incidents)
            if lost:
                sender.log_lost(lost)

    async def _send(
        self, audience: str, senders: Sequence[ChannelSender], changes: Sequence[Change]
    ) -> None:
        """Send incident state changes through each of `senders`, and record the outcome."""
        notifier = self._notifiers[audience]
        escalated = self._escalated(notifier, self._agent.now_ns())
        reminders = {incident for incident, firing in changes if firing} - escalated
        parts = await self._describe(notifier, changes, reminders)
        details = {incident: _details(incident, part) for (incident, _), part in parts.items()}
        delivered: set[Change] = set()

        async def send_through(sender: ChannelSender) -> set[Change]:
            done = await sender.send_changes(parts)
            newly_delivered = done - delivered
            # No other agent sends these from now on. If this agent restarts before its slower
            # channels have answered, it must find the notifications in its state file.
            for incident, firing in newly_delivered:
                for each in senders:
                    each.unconfirmed[incident] = parts[incident, firing]
            for incident, firing in done:
                sender.backlog.pop(incident, None)
                sender.end_attempt(incident, parts[incident, firing])
            if newly_delivered:
                delivered.update(newly_delivered)
                notifier.mark_sent(newly_delivered, self._agent.now_ns(), details)
                # Gossip the delivery record at once. If this agent died first, the other agents
                # would send the notification again.
                self._agent.flush()
            return done

        results = await asyncio.gather(*map(send_through, senders))
        failed = set(changes) - delivered
        if failed:
            notifier.mark_failed(failed, self._agent.now_ns())
        for incident, firing in failed:
            if firing:
                self._undelivered[audience][incident] = parts[incident, firing]
        for sender, done in zip(senders, results, strict=True):
            for incident, firing in delivered - done:
                sender.backlog[incident] = parts[incident, firing]
                sender.end_attempt(incident, parts[incident, firing])

    async def _retry(self, notifier: Notifier, sender: ChannelSender) -> None:
        """Resend a channel's failed notifications. If there are none, test its server instead."""
        if not sender.backlog:
            await sender.probe()
            return
        queued = {(key, firing): sender.backlog[key] for key, firing in sender.backlog_changes}
        # Alerts that still fire are sent with their current values.
        updated = await self._describe(notifier, [(key, True) for key, firing in queued if firing])
        for key, firing in await sender.send_changes(queued | updated):
            if sender.backlog.get(key) is queued[key, firing]:  # not replaced in the meantime
                del sender.backlog[key]

    async def _repeat(
        self, notifier: Notifier, senders: Sequence[ChannelSender], may_be_cut_off: bool
    ) -> None:
        """Resend the notifications for the open incidents that this agent is responsible for.

        An agent that may be cut off from the cluster resends only its own cut-off alert. The other
        agents take over its remaining incidents.
        """
        changes = [
            (incident, True)
            for incident in notifier.owned(self._agent.now_ns())
            if incident in self._evaluator.alerts and (incident == CUT_OFF or not may_be_cut_off)
        ]
        parts = await self._describe(notifier, changes)
        if parts:
            for sender in senders:
                with suppress(ChannelError):
                    await sender.send(list(parts.values()), is_repeat=True)

    async def _describe(
        self, notifier: Notifier, changes: Iterable[Change], reminders: Container[str] = ()
    ) -> dict[Change, Part]:
        """Return the notification content for each (incident, is_firing) pair in `changes`.

        An incident in `reminders` is worded as a reminder if users were already notified of it.
        """
        evaluator = self._evaluator
        await evaluator.query_disks()
        now = self._agent.now_ns()
        parts = {}
        for incident, firing in changes:
            record = notifier.log.get(incident, now)
            alerts = {}
            if alert := evaluator.alerts.get(incident):
                alerts[incident] = replace(alert, text=evaluator.describe(alert))
            parts[incident, firing] = describe_incident(
                incident,
                firing,
                alerts,
                now,
                record.details,
                resolution=None if firing else evaluator.resolution(incident),
                is_reminder=incident in reminders and record.state.is_firing,
            )
        return parts

    def _still_true(self, changes: Collection[Change]) -> list[Change]:
        """Return the incident state changes that still agree with the latest evaluation."""
        states = self._evaluator.incident_states()
        return [(key, firing) for key, firing in changes if states.get(key, False) is firing]

    def _describe_failures(self) -> Iterator[str]:
        for channel, sender in self._senders.items():
            if sender.result is not None and not sender.result.arrived:
                yield f"Notifications through {channel} are failing: {sender.result.answer}."

    def status(self, channels: Sequence[Channel]) -> list[Json]:
        """Return the result of each channel's last message as {channel, arrived, answer, seconds}.

        `arrived`, `answer` and `seconds` are None if the channel has not been used.
        """
        now = self._agent.now_ns()
        statuses = []
        for channel in channels:
            status: Json = {
                "channel": str(channel),
                "arrived": None,
                "answer": None,
                "seconds": None,
            }
            if result := self._senders[channel].result:
                age = (now - result.at) / SECOND
                status.update(arrived=result.arrived, answer=result.answer, seconds=age)
            statuses.append(status)
        return statuses

    async def send_test(self, channels: Sequence[Channel]) -> None:
        """Send a test message through the given channels. `status` returns the results."""
        parts = [make_test_part(self._agent.identity.name)]
        attempts = [self._senders[channel].send(parts) for channel in channels]
        await asyncio.gather(*attempts, return_exceptions=True)

    def _compose(self, parts: Sequence[Part]) -> Message:
        agent = self._agent
        return compose_message(parts, agent.cluster, agent.identity.name, self._page_url())


def _details(incident: str, part: Part) -> AlertDetails:
    """Return the severity, start time and machine that follow-up notifications must repeat."""
    node = part["node"] if incident == CUT_OFF else ""  # all other incidents name their machine
    return AlertDetails(part["severity"], int(part["since_unix_seconds"]), node)


def _fingerprint(channel: Channel) -> str:
    """Return a hash that identifies a channel in the state file without revealing its address."""
    address = f"{channel.name}:{channel.target}".encode(errors="backslashreplace")
    return blake2b(address, digest_size=8).hexdigest()
