"""Tells people of alerts when it is this agent's turn: one message for all that happened together.

There are two audiences: that of the channels in this machine's setting `notify`, and that of the channels of the whole cluster. For each
the nodes agree on whose turn it is, see `Notifier`. People count as told once a message has arrived through one channel; if it arrived
through none, another node takes over.

A channel that fails while another one works tries again by itself. It then says what is true by now. Of an incident that is over it says
nothing more: people hear its end through all channels.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlencode

from priomon_core.config import SECOND
from priomon_core.incidents import CLUSTER, CUT_OFF, MACHINES, Change, Notifier, Said
from priomon_core.words import time_in_words
from priomon_node.alerts import ChannelError
from priomon_node.alerts.alerts import Alert, Alerts
from priomon_node.alerts.channel import Channel, Message, Part
from priomon_node.alerts.rules import DOWN
from priomon_node.waiting import beat
from priomon_node.web.view import Json, machines

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.logs import Log

MOST_LINES = 20
LONG = 20 * 3600.0  # seconds after which a time needs its day
BACK = {DOWN: "is back", CUT_OFF: "reaches the others again"}

AGAIN = (10 * SECOND, 60 * SECOND, 600 * SECOND)  # until a channel tries again; the last one for ever
LONGEST_PAUSE = 24 * 3600 * SECOND  # that the other side may ask for

LOOK = 1.0  # seconds between two looks for something to tell
REPEATED = ("alertmanager",)  # channels that take what fires for over unless they hear it again
REPEAT = 60 * SECOND  # until they do


def compose(parts: Iterable[Part], cluster: str, sender: str, url: str) -> Message:
    """A message about some alerts, at least one. `url` is the page of the sender; each alert leads to its machine there."""
    alerts = sorted(parts, key=lambda part: (part["state"], part["severity"]))
    if url:
        alerts = [{**part, "url": f"{url}/#{urlencode({'machine': part['node']})}"} for part in alerts]
        url = alerts[0]["url"] if len({part["node"] for part in alerts}) == 1 else url
    worst, count = alerts[0], len(alerts)
    lines = [part["text"] for part in alerts[:MOST_LINES]]
    if count > MOST_LINES:
        lines.append(f"And {count - MOST_LINES} more.")
    title = worst["text"].partition(". ")[0].rstrip(".")
    if count > 1:
        title = f"{count} alerts: {title}, and others"
        if all(part["rule"] == DOWN and part["state"] == worst["state"] for part in alerts):
            title = f"{count} machines {_fate(alerts)}"
    return {
        "title": title,
        "text": "\n".join(lines),
        "severity": worst["severity"],
        "state": worst["state"],
        "cluster": cluster,
        "sender": sender,
        "url": url,
        "alerts": alerts,
    }


def _fate(parts: Sequence[Part]) -> str:
    """What became of several machines."""
    if parts[0]["state"] == "resolved":
        return "are back"
    if any(part["severity"] == "critical" for part in parts):
        return "are down"
    return "have not come back" if all("has not come back" in part["text"] for part in parts) else "do not run PrioMon any more"


def test(sender: str) -> Part:
    """What a message says that only tests the channels."""
    text = f"{sender} can tell you of alerts. This is a test."
    return {"rule": "test", "node": sender, "severity": "warning", "state": "firing", "text": text, "since_unix_seconds": time.time()}


def part(
    incident: str, firing: bool, alerts: Mapping[str, Alert], now: int, said: Said | None = None, removed: Container[str] = ()
) -> Part:
    """What to say of an incident at `now` (ns), which may be one that this agent did not see begin.

    `said` is what people heard of it first, which stays the same. Of the `removed` nodes none is back.
    """
    rule, _, node = incident.partition(" ")
    severity, began, lasted, text = "warning", time.time(), "", f"{node}: {rule.replace('_', ' ')}."
    if alert := alerts.get(incident):
        node, severity, text = alert.node, alert.rule.severity, alert.text
        began -= (now - alert.since) / SECOND
    if said is not None:  # this agent may have started since, and seen only the end
        severity = min(severity, said.severity) if firing and alert else said.severity  # in the order of the alphabet the worst comes first
        began, node = said.since, node or said.node
        lasted = f". The alert had fired since {_moment(began)}"
    if alert:
        lasted = f" after {time_in_words(max(0.0, time.time() - (now - alert.held) / SECOND - began))}"
    if firing:
        is_reminder = time.time() - began > LONG
        text = text.replace(" is down", " is still down", 1) if is_reminder else text
        text = f"{text} Since {_moment(began)}."
    elif rule == DOWN and node in removed:
        text = f"{node} was removed from the cluster."
    elif rule in BACK:
        text = f"{node or 'A machine'} {BACK[rule]}{lasted}."
    else:
        text = f"{node}: {rule.replace('_', ' ')} is over{lasted}."
    return {
        "rule": rule,
        "node": node,
        "severity": severity,
        "state": "firing" if firing else "resolved",
        "text": text,
        "since_unix_seconds": began,
    }


def _moment(at: float) -> str:
    """A time in Unix seconds as people say it."""
    return time.strftime("%H:%M %Z" if time.time() - at < LONG else "%A, %H:%M %Z", time.localtime(at))


class Result(NamedTuple):
    """How the last message ended at `at` (ns): what the other side answered, or why it did not arrive."""

    arrived: bool
    answer: str
    at: int


@dataclass(eq=False)
class Outlet:
    """Sends through `channel` what `write` makes of alerts, as long as that `holds`. `clock` gives ns."""

    channel: Channel
    _write: Callable[[Sequence[Part]], Message]
    _holds: Callable[[Collection[Change]], bool]
    _log: Log
    _clock: Callable[[], int]
    result: Result | None = None
    owed: dict[str, bool] = field(default_factory=dict)
    """Incidents of which people heard through other channels only."""
    _failures: int = 0  # since a message arrived
    _again: int = 0  # when to try again after the last of them
    _closed: int = 0  # until when the other side wants to hear nothing
    _is_silent: bool = False  # nobody answered there
    _knows_cut: bool = True  # that this machine was cut off, if it was

    @property
    def is_open(self) -> bool:
        """Whether the other side has not asked to be left alone."""
        return self._clock() >= self._closed

    def begin_again(self) -> bool:
        """Whether it is time to try again after a failure. If so, the next time is far away."""
        is_due = self._failures > 0 and self._clock() >= self._again
        if is_due:
            self._again = self._clock() + AGAIN[-1]
        return is_due

    def review(self, opinions: Mapping[str, bool | None]) -> None:
        """Drop what is not true any more from what is owed."""
        for incident in [each for each, firing in self.owed.items() if opinions.get(each, False) is (not firing)]:
            if self.owed.pop(incident) and incident == CUT_OFF:
                self._knows_cut = False

    async def tell(self, parts: Mapping[Change, Part]) -> set[Change]:
        """Say what is true of some changes; returns those that people know now."""
        # That a machine is back is told by the others. It says so itself where it said before that it is cut off.
        needless = set() if self._knows_cut else {(CUT_OFF, False)} & parts.keys()
        self._knows_cut = self._knows_cut or bool(needless)
        while true := [change for change in parts.keys() - needless if self._holds([change])]:
            try:
                await self.send([parts[change] for change in true], lambda: self._holds(true))
                return {*true} | needless
            except ChannelError as error:
                if not error.is_outdated:
                    break
        return needless

    async def send(self, parts: Sequence[Part], holds: Callable[[], bool] = lambda: True, is_news: bool = True) -> None:
        """Send a message, and note how that ended. Raises `ChannelError`."""
        message, before = self._write(parts), self.result
        if not self.is_open:
            raise ChannelError("the server asked for a pause")
        try:
            answer = await self.channel.send(message, holds)
        except ChannelError as error:
            if error.is_outdated:
                raise
            now = self._clock()
            self.result, self._is_silent = Result(False, str(error), now), error.is_silent
            self._closed = now + min(round(error.seconds * SECOND), LONGEST_PAUSE)
            self._again = max(self._closed, now + AGAIN[min(self._failures, len(AGAIN) - 1)])
            self._failures += 1
            if before is None or before.answer != str(error):
                self._log.warning("channel fails", channel=self.channel, reason=error, advice="try it with `priomon alerts test`")
            raise
        self.result, self._failures = Result(True, answer, self._clock()), 0
        if is_news:
            self._log.info("people were told", channel=self.channel, title=message["title"])

    async def look(self) -> None:
        """Find out whether somebody answers again where nobody did."""
        if self._is_silent and await self.channel.listens():
            self.result, self._failures = None, 0


class Messenger:
    """Tells people of `alerts`, those of `agent`, through `channels`. `url` gives the address of the agent's page."""

    def __init__(self, agent: Agent, alerts: Alerts, channels: Sequence[Channel], log: Log, url: Callable[[], str]) -> None:
        self._agent = agent
        self._alerts = alerts
        self._log = log
        self._url = url
        self._outlets: dict[Channel, Outlet] = {}
        self._has_outlets = asyncio.Event()
        self._notifiers = {name: Notifier(agent.node, alerts.outages, name) for name in (MACHINES, CLUSTER)}
        self._channels: dict[str, Sequence[Channel]] = {MACHINES: (), CLUSTER: ()}  # by audience
        self._repeated = 0  # when the alerts that fire were last repeated
        self.use(channels)
        alerts.complaints.append(self._complaints)

    @property
    def channels(self) -> list[Channel]:
        """All channels, those of this machine first."""
        return [*self._outlets]

    def use(self, channels: Sequence[Channel], audience: str = MACHINES) -> None:
        """Tell an audience through these channels from now on."""
        self._channels[audience] = channels
        every = dict.fromkeys([*self._channels[MACHINES], *self._channels[CLUSTER]])
        made = (Outlet(channel, self._write, self._holds, self._log, self._agent.now_ns) for channel in every)
        self._outlets = {outlet.channel: self._outlets.get(outlet.channel, outlet) for outlet in made}
        (self._has_outlets.set if self._outlets else self._has_outlets.clear)()

    def _outlets_of(self, audience: str) -> list[Outlet]:
        """A channel that both audiences have is for the one of the cluster, or people would hear everything twice."""
        others = self._channels[CLUSTER] if audience == MACHINES else ()
        return [self._outlets[channel] for channel in self._channels[audience] if channel not in others]

    async def run(self) -> None:
        """Look for something to tell, again and again."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                await self._has_outlets.wait()
                await beat(LOOK)
                opinions, now = self._alerts.opinions(), self._agent.now_ns()
                is_time = now - self._repeated >= REPEAT
                for audience, notifier in self._notifiers.items():
                    outlets = self._outlets_of(audience)
                    if any(outlet.is_open for outlet in outlets) and (changes := notifier.due(opinions, now, self._worse(notifier, now))):
                        tasks.create_task(self._tell(notifier, outlets, changes))
                    for outlet in outlets:
                        outlet.review(opinions)
                        if outlet.begin_again():
                            tasks.create_task(self._try_again(notifier, outlet))
                    if is_time and (repeated := [outlet for outlet in outlets if outlet.channel.name in REPEATED]):
                        self._repeated = now
                        tasks.create_task(self._repeat(notifier, repeated, opinions.get(CUT_OFF, False) is False))
                self._agent.flush()  # the notifier may have told the other nodes something

    def _worse(self, notifier: Notifier, now: int) -> list[str]:
        """The incidents that fire and are worse than people know."""
        critical = [
            incident for incident, alert in self._alerts.alerts.items() if (alert.state, alert.rule.severity) == ("firing", "critical")
        ]
        said = {incident: notifier.announcements.account(incident, now).said for incident in critical}
        return [incident for incident, words in said.items() if words is not None and words.severity == "warning"]

    async def _tell(self, notifier: Notifier, outlets: Sequence[Outlet], changes: Sequence[Change]) -> None:
        parts, told = await self._parts(notifier, changes), set[Change]()
        said = {
            incident: Said(each["severity"], int(each["since_unix_seconds"]), "" if " " in incident else each["node"])
            for (incident, _), each in parts.items()
        }

        async def through(outlet: Outlet) -> set[Change]:
            heard = await outlet.tell(parts)
            if news := heard - told:
                told.update(news)
                notifier.told(news, self._agent.now_ns(), said)
                self._agent.flush()  # at once: if this agent dies before, people hear it twice
            return heard

        heard = await asyncio.gather(*map(through, outlets))
        if unheard := {*changes} - told:
            notifier.failed(unheard, self._agent.now_ns())
        for outlet, known in zip(outlets, heard, strict=True):
            outlet.owed |= dict(told - known)

    async def _try_again(self, notifier: Notifier, outlet: Outlet) -> None:
        """Say through a channel that failed what people heard through others."""
        if not outlet.owed:
            await outlet.look()
            return
        for incident, _ in await outlet.tell(await self._parts(notifier, outlet.owed.items())):
            outlet.owed.pop(incident, None)

    async def _repeat(self, notifier: Notifier, outlets: Sequence[Outlet], judges: bool) -> None:
        """Say again what people know to fire. A machine that is cut off leaves that to the others, but for its own incident."""
        known = [incident for incident in notifier.kept(self._agent.now_ns()) if incident in self._alerts.alerts]
        firing = {(incident, True): None for incident in known if judges or incident == CUT_OFF}
        if parts := await self._parts(notifier, firing):
            for outlet in outlets:
                with suppress(ChannelError):
                    await outlet.send([*parts.values()], is_news=False)

    async def _parts(self, notifier: Notifier, changes: Iterable[Change]) -> dict[Change, Part]:
        await self._alerts.look_at_disks()
        now, changes = self._agent.now_ns(), [*changes]
        alerts = {incident: replace(alert, text=self._alerts.text(alert)) for incident, alert in self._alerts.alerts.items()}
        alive = {machine.name for machine in machines(self._agent).values() if machine.lives}
        removed = {incident.partition(" ")[2] for incident, fires in changes if not fires} - alive  # else they would not be over
        said = {incident: notifier.announcements.account(incident, now).said for incident, _ in changes}
        return {(incident, fires): part(incident, fires, alerts, now, said[incident], removed) for incident, fires in changes}

    def _holds(self, changes: Collection[Change]) -> bool:
        """Whether changes are true, as far as this agent can say."""
        opinions = self._alerts.opinions()
        return all(opinions.get(incident, False) is firing for incident, firing in changes)

    def _complaints(self) -> Iterator[str]:
        """What the page says of channels that do not work."""
        for channel, outlet in self._outlets.items():
            if outlet.result is not None and not outlet.result.arrived:
                yield f"Alerts do not reach people through {channel}: {outlet.result.answer}."

    def status(self, channels: Sequence[Channel]) -> list[Json]:
        """How the last message through each of these channels ended: {channel, arrived, answer, seconds}; None if there was none."""
        now, found = self._agent.now_ns(), []
        for channel in channels:
            arrived, answer, at = self._outlets[channel].result or (None, None, None)
            seconds = None if at is None else (now - at) / SECOND
            found.append({"channel": str(channel), "arrived": arrived, "answer": answer, "seconds": seconds})
        return found

    async def test(self, channels: Sequence[Channel]) -> None:
        """Send a test message through some channels, see `status` for what came of it."""
        parts = [test(self._agent.identity.name)]
        await asyncio.gather(*(self._outlets[channel].send(parts) for channel in channels), return_exceptions=True)

    def _write(self, parts: Sequence[Part]) -> Message:
        return compose(parts, self._agent.cluster, self._agent.identity.name, self._url())
