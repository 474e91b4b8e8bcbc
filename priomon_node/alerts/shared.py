"""What the whole cluster shares about alerts: silences, channels and rules. Any agent takes them, and they hold on all machines.

Each is a note. A silence is a short one: for a while nobody is told of some nodes. Channels and rules are long ones, see
`Notebook.put_long`. The address of a channel is a secret, and a forged one could make all machines call any server. So channels
are encrypted, and an agent without a key neither accepts nor uses them.

Channels that run code cannot be shared: the right to command one agent must not allow running programs on all machines.
"""

from __future__ import annotations

import json
import warnings
from collections.abc import Callable, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from os import urandom
from random import uniform
from typing import TYPE_CHECKING, NamedTuple

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.incidents import CLUSTER, CUT_OFF
from priomon_core.notes import LONGEST_LIFE, Notebook
from priomon_node.alerts.channel import Channel
from priomon_node.alerts.rules import Rule, read_rule
from priomon_node.settings.values import SettingsError, Written, heed, mistyped
from priomon_node.web.view import Json, metrics

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.alerts.alerts import Alerts
    from priomon_node.alerts.messenger import Messenger
    from priomon_node.network.keys import Keyring

SILENCE = "silence "

PREFIX = "alerting "  # of the notes' keys
SHAREABLE = ("http", "https", "ntfy", "alertmanager", "smtp", "smtps", "apprise")  # channels that run no code
UPKEEP = 60.0, 120.0  # seconds between two looks for what has to be written again; not the same for all agents
WORN = LONGEST_LIFE // 2  # seconds that a note has left when it is written again


class Silence(NamedTuple):
    """Nobody is told of nodes whose names match the pattern `nodes`, for `seconds` more."""

    nodes: str
    seconds: float
    reason: str

    def covers(self, node: str) -> bool:
        return fnmatchcase(node, self.nodes)


def silences(notes: Notebook, now: int) -> list[Silence]:
    """All silences at `now` (ns)."""
    return [Silence(note.key.removeprefix(SILENCE), note.life, note.text.strip()) for note in notes.find(SILENCE, now)]


def silence(notes: Notebook, nodes: str, seconds: float, reason: str, now: int) -> None:
    """Begin a silence, in the place of one for the same pattern. Raises `SettingError`."""
    notes.put({SILENCE + nodes: reason or " "}, now, round(seconds * SECOND))  # a note without a text counts as removed


def end(notes: Notebook, nodes: str, now: int) -> None:
    """End the silence of a pattern. Raises `SettingError` if there is none."""
    if notes.get(SILENCE + nodes, now) is None:
        known = ", ".join(each.nodes for each in silences(notes, now)) or "nothing"
        raise SettingError(f"there is no silence for {nodes!r}; silenced now: {known}")
    notes.remove([SILENCE + nodes], now)


class Shared:
    """What all machines share, as `agent` knows it; its `alerts` and `messenger` heed it. `keyring` gives the cluster's keys."""

    def __init__(self, agent: Agent, alerts: Alerts, messenger: Messenger, keyring: Callable[[], Keyring | None]) -> None:
        self.channels: dict[str, Channel] = {}
        """By the keys of their notes, and so are the `rules`."""
        self.rules: dict[str, Rule] = {}
        self._agent = agent
        self._notes = agent.node.notes
        self._alerts = alerts
        self._messenger = messenger
        self._keyring = keyring
        self._heeded: tuple[dict[str, str], Keyring | None] = {}, None  # the notes and the keys at the last look
        self._upkeep = agent.now_ns() + round(uniform(*UPKEEP) * SECOND)

    def look(self) -> None:
        """Apply what others set, and renew it before it expires. Call this once a second."""
        self.heed()
        if self._agent.now_ns() >= self._upkeep and self._alerts.opinions().get(CUT_OFF, False) is False:
            self._upkeep = self._agent.now_ns() + round(uniform(*UPKEEP) * SECOND)
            self.renew()

    def heed(self) -> None:
        """Use the channels and rules that there are now."""
        before, former = self._heeded
        found = self._notes.find_long(PREFIX, self._agent.now_ns())
        heeded = {key: before.get(key, "") if note is None else note.text for key, note in found.items()}, self._keyring()
        if heeded == self._heeded:
            return
        self._heeded = heeded
        if former is not None and former != heeded[1]:
            self._hand_over(former)
        self.channels, self.rules = {}, {}
        for key in sorted(found):
            with suppress(SettingError, SettingsError, ValueError, TypeError, LookupError), warnings.catch_warnings():
                warnings.simplefilter("ignore")  # another release may know more
                entry = self._read(key)
                if "channel" not in entry:
                    self.rules[key] = _rule(entry)
                elif self._keyring() is not None:
                    self.channels[key] = _channel(entry["channel"])
        self._messenger.use(sorted(self.channels.values(), key=str), CLUSTER)
        self._alerts.share(sorted(self.rules.values(), key=_precedence))

    def _hand_over(self, former: Keyring) -> None:
        """Encrypt notes for the new keys while the former ones can still decrypt them."""
        keyring = self._keyring()
        if keyring is None or {key.id for key in keyring.keys}.isdisjoint(key.id for key in former.keys):
            return  # it belongs to another cluster now
        for key, text in self._heeded[0].items():
            with suppress(ValueError, LookupError):
                if not text.startswith("{") and not keyring.all_decrypt(text):
                    self._write(key, json.loads(former.decrypt(text, key)))

    def renew(self) -> None:
        """Rewrite notes that expire soon, or that the holder of a new key could not read."""
        keyring = self._keyring()
        for key, note in self._notes.find_long(PREFIX, self._agent.now_ns()).items():
            with suppress(ValueError, LookupError):
                if note is not None and (note.life < WORN or (keyring is not None and not keyring.all_decrypt(note.text))):
                    self._write(key, self._read(key))

    def add_channel(self, line: str) -> None:
        """Tell people through this channel too. Raises `SettingError`."""
        if self._keyring() is None:
            raise SettingError("a channel's address is a secret, and there is no key to encrypt it; make one with `priomon keygen`")
        channel = _channel(line)
        if fault := channel.fault():
            raise SettingError(f"{channel}: {fault}")
        if channel not in self.channels.values():
            self._write(PREFIX + urandom(4).hex(), {"channel": line})

    def remove_channel(self, line: str) -> None:
        """Remove a channel, named as it was added, as it is shown, or by its id. Raises `SettingError`."""
        found = [key for key, channel in self.channels.items() if line in (key, str(channel))]
        with suppress(SettingError):
            found = found if len(found) == 1 else [key for key, channel in self.channels.items() if channel == Channel.parse(line)]
        if len(found) != 1:
            known = ", ".join(map(str, self.channels.values())) or "none"
            raise SettingError(f"no single shared channel matches; the channels are {known}; name one as it was added")
        self._remove(found[0])

    def set_rule(self, entry: Json) -> None:
        """Set a rule, in the place of one with its name and nodes. `entry` has the keys of a settings file and the name as `rule`.

        Raises `SettingError` or `SettingsError`.
        """
        warned: list[str] = []
        rule, measured = heed(lambda: _rule(entry), warned.append), [metric.name for metric in metrics(self._agent)]
        if warned:
            raise SettingsError(warned)
        if rule.metric and rule.metric not in measured:
            meant = mistyped(rule.metric, measured)
            advice = f"did you mean {meant}?" if meant else f"expected one of {', '.join(measured)}"
            raise SettingError(f"no machine measures {rule.metric}; {advice}")
        self._write(self._key_of(rule.name, rule.nodes) or PREFIX + urandom(4).hex(), entry)

    def remove_rule(self, name: str, nodes: Sequence[str]) -> None:
        """Remove a rule. Raises `SettingError` if there is none."""
        if (key := self._key_of(name, nodes)) is None:
            known = "; ".join(" for ".join(filter(None, [rule.name, ", ".join(rule.nodes)])) for rule in self.rules.values()) or "none"
            raise SettingError(f"the machines share no such rule; there is {known}")
        self._remove(key)

    def _key_of(self, name: str, nodes: Sequence[str]) -> str | None:
        return next((key for key, rule in self.rules.items() if (rule.name, rule.nodes) == (name, tuple(nodes))), None)

    def _read(self, key: str) -> Json:
        """What a note says. Raises `ValueError`."""
        text, keyring = self._heeded[0][key], self._keyring()
        try:
            entry = json.loads(keyring.decrypt(text, key) if keyring is not None and not text.startswith("{") else text)
        except RecursionError:
            raise ValueError("no entry is nested like that") from None
        if not isinstance(entry, dict) or ("channel" in entry and text.startswith("{")):
            raise ValueError("no entry, or one that anybody could have written")
        return entry

    def _write(self, key: str, entry: Json) -> None:
        text, keyring = json.dumps(entry), self._keyring()
        text = text if keyring is None else keyring.encrypt(text, key)
        self._notes.put_long(key, text, self._agent.now_ns(), LONGEST_LIFE * SECOND)
        self._agent.flush()
        self.heed()

    def _remove(self, key: str) -> None:
        self._notes.remove_long(key, self._agent.now_ns())
        self._agent.flush()
        self.heed()


def _channel(line: str) -> Channel:
    channel = Channel.parse(line)
    if channel.name not in SHAREABLE:
        raise SettingError(f"{channel.name} runs code, so it stays in the settings file of a machine; all can share {', '.join(SHAREABLE)}")
    return channel


def _rule(entry: Json) -> Rule:
    def written(value: object) -> Written:
        return Written([written(each) for each in value] if isinstance(value, list) else str(value), "rule")

    return read_rule(str(entry["rule"]), Written({key: written(value) for key, value in entry.items() if key != "rule"}, "rule"))


def _precedence(rule: Rule) -> tuple[bool, bool, int]:
    """Of the rules with one name the more exact one counts: for a name before a pattern, and for a long pattern before a short one."""
    return not rule.nodes, any("*" in each for each in rule.nodes), -max(map(len, rule.nodes), default=0)
