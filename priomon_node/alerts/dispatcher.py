"""Sends the notifications that are this agent's to send.

There are two audiences: the channels in this machine's setting `notify`, and the channels of the
whole cluster. For each, a `Notifier` agrees with the other agents on who sends what. A notification
counts as sent once one channel has delivered it. If none has, another agent takes over.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from hashlib import blake2b
from typing import TYPE_CHECKING

from priomon_core.cluster.incidents import CLUSTER, CUT_OFF, MACHINES, AlertDetails
from priomon_core.cluster.notifier import Change, Notifier
from priomon_core.config import SECOND
from priomon_node.alerts import ChannelError, message
from priomon_node.alerts.channel import Channel, Message, Part
from priomon_node.alerts.channel_sender import ChannelSender
from priomon_node.alerts.evaluator import AlertEvaluator
from priomon_node.concurrency import sleep_until_tick
from priomon_node.machines import Json
from priomon_node.settings.rules import severity_rank

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.logs import Log

TICK_SECONDS = 1.0  # seconds
# Channels that consider an alert resolved unless it is repeated.
REPEATING_CHANNELS = ("alertmanager",)
REPEAT_INTERVAL_NS = 60 * SECOND

Backlogs = dict[str, dict[str, Part]]  # by the fingerprint of a channel, then by incident


class Dispatcher:
    """Sends notifications about the `alerts` of `agent`.

    `channels` are those of this machine; `url` returns the address of its page.
    """

    def __init__(
        self,
        agent: Agent,
        alerts: AlertEvaluator,
        channels: Sequence[Channel],
        log: Log,
        url: Callable[[], str],
    ) -> None:
        self._agent = agent
        self._alerts = alerts
        self._log = log
        self._url = url
        self._outlets: dict[Channel, ChannelSender] = {}
        self._has_outlets = asyncio.Event()
        self._notifiers = {
            audience: Notifier(agent.node, alerts.outages, audience)
            for audience in (MACHINES, CLUSTER)
        }
        self._channels: dict[str, Sequence[Channel]] = {MACHINES: (), CLUSTER: ()}
        self._repeated_at = dict.fromkeys(self._notifiers, 0)
        # New incidents that no channel has delivered.
        self._undelivered: dict[str, dict[str, Part]] = {MACHINES: {}, CLUSTER: {}}
        self._restored: Backlogs = {}  # for channels that are not in use yet
        self.set_channels(channels)
        alerts.problem_sources.append(self._complaints)

    @property
    def channels(self) -> list[Channel]:
        """All channels, starting with those of this machine."""
        return [*self._outlets]

    def set_channels(self, channels: Sequence[Channel], audience: str = MACHINES) -> None:
        """Replace the channels of an audience."""
        self._channels[audience] = channels
        former, self._outlets = self._outlets, {}
        for channel in dict.fromkeys([*self._channels[MACHINES], *self._channels[CLUSTER]]):
            outlet = former.pop(channel, None) or ChannelSender(
                channel, self._compose, self._still_true, self._log, self._agent.now_ns
            )
            self._outlets[channel] = outlet
        for removed in former.values():
            if removed.backlog:
                removed.log_lost([*removed.backlog.values()])
        self._hand_out_restored()
        if self._outlets:
            self._has_outlets.set()
        else:
            self._has_outlets.clear()

    def backlogs(self) -> Backlogs:
        """Return the notifications that single channels still have to retry, for the state file."""
        return {
            _fingerprint(channel): {**outlet.backlog}
            for channel, outlet in self._outlets.items()
            if outlet.backlog
        }

    def restore(self, owed: Backlogs) -> None:
        """Resume the retries that `owed` returned before a restart."""
        self._restored = dict(owed)
        self._hand_out_restored()

    def _hand_out_restored(self) -> None:
        if self._restored:
            for channel, outlet in self._outlets.items():
                outlet.backlog |= self._restored.pop(_fingerprint(channel), {})

    def _outlets_of(self, audience: str) -> list[ChannelSender]:
        """Return an audience's outlets.

        A channel that both have belongs to the cluster, or it would get every message twice.
        """
        taken = self._channels[CLUSTER] if audience == MACHINES else ()
        return [
            self._outlets[channel]
            for channel in dict.fromkeys(self._channels[audience])
            if channel not in taken
        ]

    async def run(self) -> None:
        """Check every second for notifications to send."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                await self._has_outlets.wait()
                await sleep_until_tick(TICK_SECONDS)
                if self._alerts.is_stale():
                    continue
                opinions = self._alerts.opinions()
                for audience in self._notifiers:
                    self._serve(audience, opinions, tasks)
                self._agent.flush()  # the notifiers may have written leases and records

    def _serve(
        self, audience: str, opinions: Mapping[str, bool | None], tasks: asyncio.TaskGroup
    ) -> None:
        """Start sending whatever an audience needs now."""
        notifier, outlets, now = (
            self._notifiers[audience],
            self._outlets_of(audience),
            self._agent.now_ns(),
        )
        if not any(outlet.may_send for outlet in outlets):
            notifier.release(now)
            return
        notifier.adopt(
            {
                incident
                for incident, alert in self._alerts.alerts.items()
                if alert.state != "resolved"
            },
            now,
        )
        if changes := notifier.due_changes(
            opinions,
            now,
            self._worse(notifier, now),
            self._alerts.unconfirmed_resolutions(),
            self._alerts.last_held_times(),
        ):
            tasks.create_task(self._send(audience, outlets, changes))

        if self._undelivered[audience] or any(outlet.backlog for outlet in outlets):
            self._drop_outdated(audience, outlets, now)
        for outlet in outlets:
            # There are no opinions before the first evaluation.
            if opinions and outlet.start_retry():
                tasks.create_task(self._retry(notifier, outlet))

        repeated = [outlet for outlet in outlets if outlet.channel.name in REPEATING_CHANNELS]
        if repeated and now - self._repeated_at[audience] >= REPEAT_INTERVAL_NS:
            self._repeated_at[audience] = now
            tasks.create_task(
                self._repeat(
                    notifier, repeated, is_cut_off=opinions.get(CUT_OFF, False) is not False
                )
            )

    def _worse(self, notifier: Notifier, now: int) -> set[str]:
        """Return the firing incidents that are more severe than their notifications said."""
        worse = set()
        for incident, alert in self._alerts.alerts.items():
            said = notifier.log.get(incident, now).details if alert.state == "firing" else None
            if said is not None and severity_rank(alert.rule.severity) > severity_rank(
                said.severity
            ):
                worse.add(incident)
        return worse

    def _drop_outdated(self, audience: str, outlets: Sequence[ChannelSender], now: int) -> None:
        """Forget the failed notifications that are no longer worth sending, and log their loss."""
        announcements, undelivered = self._notifiers[audience].log, self._undelivered[audience]
        open_incidents, lost = announcements.open(now), []
        for incident in list(undelivered):
            alert = self._alerts.alerts.get(incident)
            # A later attempt succeeded, here or elsewhere.
            if announcements.get(incident, now).state.is_firing:
                del undelivered[incident]
            elif alert is None or alert.state == "resolved":
                lost.append(undelivered.pop(incident))
        for outlet in outlets:
            outlet.drop_superseded(open_incidents)
            if lost:
                outlet.log_lost(lost)

    async def _send(
        self, audience: str, outlets: Sequence[ChannelSender], changes: Sequence[Change]
    ) -> None:
        """Send changes through all outlets of an audience, and report the result to its notifier."""
        notifier = self._notifiers[audience]
        worse = self._worse(notifier, self._agent.now_ns())
        reminders = {incident for incident, firing in changes if firing and incident not in worse}
        parts, delivered = await self._parts(notifier, changes, reminders), set[Change]()
        said = {
            incident: AlertDetails(
                part["severity"],
                int(part["since_unix_seconds"]),
                part["node"] if incident == CUT_OFF else "",
            )
            for (incident, _), part in parts.items()
        }

        async def send_through(outlet: ChannelSender) -> set[Change]:
            done = await outlet.send_changes(parts)
            for incident, _ in done:
                outlet.backlog.pop(incident, None)
            if news := done - delivered:
                delivered.update(news)
                notifier.mark_sent(news, self._agent.now_ns(), said)
                # At once: if this agent dies before the others know, they send the message again.
                self._agent.flush()
            return done

        results = await asyncio.gather(*map(send_through, outlets))
        if failed := {*changes} - delivered:
            notifier.mark_failed(failed, self._agent.now_ns())
            self._undelivered[audience] |= {
                incident: parts[incident, firing] for incident, firing in failed if firing
            }
        for outlet, done in zip(outlets, results, strict=True):
            outlet.backlog |= {
                incident: parts[incident, firing] for incident, firing in delivered - done
            }

    async def _retry(self, notifier: Notifier, outlet: ChannelSender) -> None:
        """Send through a channel that failed what the other channels have delivered."""
        if not outlet.backlog:
            await outlet.probe()
            return
        owed = {change: outlet.backlog[change[0]] for change in outlet.backlog_changes}
        current = await self._parts(
            notifier, [(incident, firing) for incident, firing in owed if firing]
        )
        for change in await outlet.send_changes(owed | current):
            if outlet.backlog.get(change[0]) is owed[change]:
                del outlet.backlog[change[0]]

    async def _repeat(
        self, notifier: Notifier, outlets: Sequence[ChannelSender], is_cut_off: bool
    ) -> None:
        """Repeat the open incidents that this agent owns.

        An agent that is cut off leaves all but that incident to the others.
        """
        owned = [
            incident
            for incident in notifier.owned(self._agent.now_ns())
            if incident in self._alerts.alerts
        ]
        changes = [(incident, True) for incident in owned if not is_cut_off or incident == CUT_OFF]
        if parts := await self._parts(notifier, changes):
            for outlet in outlets:
                with suppress(ChannelError):
                    await outlet.send([*parts.values()], is_news=False)

    async def _parts(
        self, notifier: Notifier, changes: Iterable[Change], reminders: Container[str] = ()
    ) -> dict[Change, Part]:
        """Describe changes.

        Those among `reminders` that were sent before are worded as reminders.
        """
        await self._alerts.query_disks()
        now, parts = self._agent.now_ns(), {}
        for incident, firing in changes:
            alert, account = self._alerts.alerts.get(incident), notifier.log.get(incident, now)
            alerts = (
                {}
                if alert is None
                else {incident: replace(alert, text=self._alerts.describe(alert))}
            )
            resolution = None if firing else self._alerts.resolution(incident)
            is_reminder = incident in reminders and account.state.is_firing
            parts[incident, firing] = message.describe_incident(
                incident, firing, alerts, now, account.details, (), resolution, is_reminder
            )
        return parts

    def _still_true(self, changes: Collection[Change]) -> list[Change]:
        """Return the changes that are true now, as far as this agent can tell."""
        opinions = self._alerts.opinions()
        return [
            (incident, firing)
            for incident, firing in changes
            if opinions.get(incident, False) is firing
        ]

    def _complaints(self) -> Iterator[str]:
        for channel, outlet in self._outlets.items():
            if outlet.result is not None and not outlet.result.arrived:
                yield f"Notifications through {channel} fail: {outlet.result.answer}."

    def status(self, channels: Sequence[Channel]) -> list[Json]:
        """Return the result of each channel's last message: {channel, arrived, answer, seconds},
        with None if there was none.
        """
        now, found = self._agent.now_ns(), []
        for channel in channels:
            arrived, answer, at = self._outlets[channel].result or (None, None, None)
            seconds = None if at is None else (now - at) / SECOND
            found.append(
                {"channel": str(channel), "arrived": arrived, "answer": answer, "seconds": seconds}
            )
        return found

    async def send_test(self, channels: Sequence[Channel]) -> None:
        """Send a test message through some channels. `status` has the results."""
        parts = [message.make_test_part(self._agent.identity.name)]
        await asyncio.gather(
            *(self._outlets[channel].send(parts) for channel in channels), return_exceptions=True
        )

    def _compose(self, parts: Sequence[Part]) -> Message:
        return message.compose_message(
            parts, self._agent.cluster, self._agent.identity.name, self._url()
        )


def _fingerprint(channel: Channel) -> str:
    """Identify a channel in the state file without storing its address."""
    return blake2b(
        f"{channel.name}:{channel.target}".encode(errors="backslashreplace"), digest_size=8
    ).hexdigest()
