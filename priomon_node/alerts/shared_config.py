"""The channels and rules of the whole cluster. Any agent accepts a change, and it applies on all of
them.

An entry's key is a hash of what the entry means, so setting the same thing on several machines at
once gives one entry. Copies under other keys can still exist, from older agents or from before the
cluster's key changed. They count once, and a change or removal covers them all.

A channel's address is a secret, and a forged one could make all machines call any server. So
channels are encrypted, their hashes are keyed, and an agent without a key neither accepts nor uses
them. Channels that run code cannot be shared: the admin of one agent must not be able to run
programs on all machines.
"""

from __future__ import annotations

import json
import re
import warnings
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from hashlib import blake2b
from random import uniform
from typing import TYPE_CHECKING

from priomon_core.cluster.incidents import CLUSTER, CUT_OFF
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_node.alerts.channel import Channel
from priomon_node.machines import Json, cluster_metrics, collect_machines
from priomon_node.settings.rules import KEY_READERS, Rule, is_pattern, read_rule
from priomon_node.settings.values import RawValue, SettingsError, collect_warnings, suggest_name

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.alerts.dispatcher import Dispatcher
    from priomon_node.alerts.evaluator import AlertEvaluator
    from priomon_node.network.keys import Keyring

KEY_PREFIX = "alerting "  # of the entries' keys
HASH_BYTES = 4  # as long as the random keys of older agents, so an entry has as much room as it had
# Channels that run no code.
SHAREABLE_CHANNELS = ("http", "https", "ntfy", "alertmanager", "smtp", "smtps", "apprise")
# Seconds between two checks for entries to rewrite; random, so that usually one agent does it.
REENCRYPT_INTERVAL_SECONDS = 60.0, 120.0
SCOPE_KEYS = ("nodes", "subjects")
MAX_ADVICE_LENGTH = 500  # characters

# An older agent would ignore `subjects` and apply the rule to whole machines. It skips an entry
# that has the name under this key.
SUBJECT_RULE_KEY = "rule for subjects"


class SharedConfig:
    """Applies the cluster's channels and rules to the `messenger` and `alerts` of `agent`.

    `keyring` returns the cluster's keys.
    """

    def __init__(
        self,
        agent: Agent,
        alerts: AlertEvaluator,
        messenger: Dispatcher,
        keyring: Callable[[], Keyring | None],
    ) -> None:
        self.channels: dict[str, Channel] = {}
        """By the keys of their entries. A channel with several copies appears once."""
        self.rules: dict[str, Rule] = {}
        """By the keys of their entries.

        Of several rules with one scope, only the newest appears.
        """
        self._agent = agent
        self._store = agent.node.stores.config
        self._alerts = alerts
        self._messenger = messenger
        self._keyring = keyring
        self._texts: dict[str, str] = {}  # of the entries that were applied last
        self._applied_keyring: Keyring | None = None
        # The keys of all entries for a channel, or for the scope of a rule.
        self._copies: dict[object, list[str]] = {}
        self._upkeep_at = agent.now_ns() + round(uniform(*REENCRYPT_INTERVAL_SECONDS) * SECOND)

    def poll(self) -> None:
        """Apply what other agents have set. Call this once a second."""
        self.apply()
        if (
            self._agent.now_ns() >= self._upkeep_at
            and self._alerts.opinions().get(CUT_OFF, False) is False
        ):
            self._upkeep_at = self._agent.now_ns() + round(
                uniform(*REENCRYPT_INTERVAL_SECONDS) * SECOND
            )
            self.reencrypt_stale_entries()

    def apply(self) -> None:
        """Apply the current channels and rules."""
        found, keyring = self._store.find_long(KEY_PREFIX, self._agent.now_ns()), self._keyring()
        # An entry whose pieces are still arriving keeps its previous text.
        texts = {
            key: self._texts.get(key, "") if note is None else note.text
            for key, note in found.items()
        }
        if texts == self._texts and keyring == self._applied_keyring:
            return
        former_keyring = self._applied_keyring
        self._texts, self._applied_keyring = texts, keyring
        if former_keyring is not None and former_keyring != keyring:
            self._reencrypt(former_keyring)

        newest: dict[object, tuple[str, Channel | Rule]] = {}
        self._copies = {}
        versions = {
            key: (0, 0) if note is None else (note.counter, note.writer)
            for key, note in found.items()
        }
        for key in sorted(versions, key=lambda key: (versions[key], key)):
            if (item := self._parse(key)) is not None:
                meaning = item.scope if isinstance(item, Rule) else item
                newest[meaning] = key, item
                self._copies.setdefault(meaning, []).append(key)
        items = sorted(newest.values(), key=lambda pair: pair[0])
        self.channels = {key: item for key, item in items if isinstance(item, Channel)}
        self.rules = {key: item for key, item in items if isinstance(item, Rule)}
        self._messenger.set_channels(sorted(self.channels.values(), key=str), CLUSTER)
        self._alerts.set_shared_rules(sorted(self.rules.values(), key=_precedence))

    def _parse(self, key: str) -> Channel | Rule | None:
        """Return the channel or rule in an entry, or None if this agent cannot use it."""
        with (
            suppress(SettingError, SettingsError, ValueError, TypeError, LookupError),
            warnings.catch_warnings(),
        ):
            warnings.simplefilter("ignore")  # a later release may know more keys
            entry = self._read(key)
            if "channel" not in entry:
                return _rule(entry)
            if self._keyring() is not None:
                return _channel(entry["channel"])
        return None

    def _reencrypt(self, former: Keyring) -> None:
        """Encrypt the entries for the new keys while the former ones can still decrypt them."""
        keyring = self._keyring()
        if keyring is None or {key.id for key in keyring.keys}.isdisjoint(
            key.id for key in former.keys
        ):
            return  # this agent belongs to another cluster now
        for key, text in list(self._texts.items()):
            with suppress(ValueError, LookupError):
                if not text.startswith("{") and not keyring.all_decrypt(text):
                    self._write(key, json.loads(former.decrypt(text, key)))

    def reencrypt_stale_entries(self) -> None:
        """Rewrite the entries that the holder of a new key could not read."""
        keyring = self._keyring()
        for key, note in self._store.find_long(KEY_PREFIX, self._agent.now_ns()).items():
            with suppress(ValueError, LookupError):
                if note is not None and keyring is not None and not keyring.all_decrypt(note.text):
                    self._write(key, self._read(key))

    def label(self, channel: Channel) -> str:
        """Return a channel's name for users, followed by its id if another channel has the same
        name.
        """
        name = str(channel)
        is_ambiguous = any(
            other != channel and str(other) == name for other in self._messenger.channels
        )
        key = next((key for key, shared in self.channels.items() if shared == channel), None)
        if is_ambiguous and key is not None:
            return f"{name} #{key.removeprefix(KEY_PREFIX)}"
        return name

    def add_channel(self, line: str) -> None:
        """Add a channel for all machines. Raises `SettingError`."""
        keyring = self._keyring()
        if keyring is None:
            raise SettingError(
                "a channel's address is a secret, and there is no key to encrypt it; "
                "make one with `priomon keygen`"
            )
        channel = _channel(line)
        if fault := channel.config_error():
            raise SettingError(f"{channel}: {fault}")
        self.apply()
        if channel not in self._copies:
            self._write(
                self._free_key([channel.name, channel.target], keyring.keys[0].secret),
                {"channel": line},
            )

    def remove_channel(self, line: str) -> None:
        """Remove a channel, given by its address, its name or its id. Raises `SettingError`."""
        self.apply()
        found = [
            channel
            for key, channel in self.channels.items()
            if line in (key, str(channel), self.label(channel))
            or KEY_PREFIX + line.removeprefix("#") == key
        ]
        if len(found) != 1:
            with suppress(SettingError):
                found = [
                    channel for channel in self.channels.values() if channel == Channel.parse(line)
                ]
        if len(found) != 1:
            known = (
                ", ".join(repr(self.label(channel)) for channel in self.channels.values()) or "none"
            )
            raise SettingError(
                f"no single shared channel matches; name one of these, or give its address: {known}"
            )
        self._remove(self._copies[found[0]])

    def set_rule(self, entry: Json) -> None:
        """Change the rule with the entry's name, nodes and subjects, or add it. Raises
        `SettingError` or `SettingsError`.

        `entry` has the keys of a settings file, and the name as `rule`. Fields that it leaves out
        keep their values. None resets a field.
        """
        self.apply()
        name = str(entry["rule"])
        nodes, subjects = (_patterns(key, entry.get(key)) for key in SCOPE_KEYS)
        scope = Rule(name, nodes=nodes, subjects=subjects).scope
        merged = {
            **self._current_keys(scope),
            **entry,
            "nodes": [*nodes] or None,
            "subjects": [*subjects] or None,
        }
        merged = {key: value for key, value in merged.items() if value is not None and value != ""}

        warned: list[str] = []
        rule = collect_warnings(lambda: _rule(merged), warned.append)
        if warned:
            raise SettingsError(warned)
        # An existing rule can be changed while its machines are off.
        if entry.get("metric") or scope not in self._copies:
            self._check_metric(rule)
        if scope not in self._copies:
            self._check_nodes(rule)
        if len(rule.advice) > MAX_ADVICE_LENGTH and "advice" in entry:
            raise SettingError(
                f"advice: expected at most {MAX_ADVICE_LENGTH} characters, found {len(rule.advice)}"
            )
        if subjects:
            merged[SUBJECT_RULE_KEY] = merged.pop("rule")

        *outdated, key = self._copies.get(scope) or [self._free_key(scope)]
        self._write(key, merged)
        self._remove(outdated)

    def remove_rule(
        self, name: str, nodes: str | Sequence[str], subjects: str | Sequence[str] = ()
    ) -> None:
        """Remove the rule with this name, nodes and subjects.

        Raises `SettingError` if there is none.
        """
        self.apply()
        scope = Rule(
            name, nodes=_patterns("nodes", nodes), subjects=_patterns("subjects", subjects)
        ).scope
        if scope not in self._copies:
            known = "; ".join(map(_describe_scope, self.rules.values())) or "none"
            raise SettingError(f"the machines share no such rule; there is {known}")
        self._remove(self._copies[scope])

    def _current_keys(self, scope: tuple[str, tuple[str, ...], tuple[str, ...]]) -> Json:
        """Return the fields that a change of the rule with this scope starts from.

        A new rule for some machines or file systems starts from the broader rule of its name,
        except that it is not switched off.
        """
        name, nodes, _ = scope
        for candidate in dict.fromkeys([scope, (name, nodes, ()), (name, (), ())]):
            rule = next((rule for rule in self._alerts.rules if rule.scope == candidate), None)
            if rule is None:
                continue
            keys = rule.explicit_settings()
            if candidate != scope and rule.severity == "off":
                keys.pop("severity", None)
            return keys
        return {}

    def _check_metric(self, rule: Rule) -> None:
        measured = [metric.name for metric in cluster_metrics(self._agent)]
        if rule.metric and rule.metric not in measured:
            meant = suggest_name(rule.metric, measured)
            advice = f"did you mean {meant}?" if meant else f"expected one of {', '.join(measured)}"
            raise SettingError(f"no machine measures {rule.metric}; {advice}")

    def _check_nodes(self, rule: Rule) -> None:
        """Refuse a name or tag that looks like a typo.

        One that differs only in its digits may be a machine that joins later.
        """
        known = sorted(
            {name for machine in collect_machines(self._agent).values() for name in machine.labels}
        )
        stems = {_without_digits(name) for name in known}
        for pattern in rule.nodes:
            if (
                not is_pattern(pattern)
                and _without_digits(pattern) not in stems
                and (meant := suggest_name(pattern, known))
            ):
                raise SettingError(
                    f"no machine matches {pattern}; did you mean {meant}? For one that will join "
                    f"later, write '{pattern}*'"
                )

    def _free_key(self, meaning: object, secret: bytes = b"") -> str:
        """Return the key for a new entry: a hash of its meaning, hashed again in the rare case that
        another entry has that key.
        """
        digest = json.dumps(meaning).encode()
        while True:
            digest = blake2b(digest, key=secret, person=b"priomon entry").digest()
            key = KEY_PREFIX + digest[:HASH_BYTES].hex()
            if not any(key in keys for keys in self._copies.values()):
                return key

    def _read(self, key: str) -> Json:
        """Return the content of an entry. Raises `ValueError`."""
        text, keyring = self._texts[key], self._keyring()
        is_plain = text.startswith("{")
        try:
            entry = json.loads(text if keyring is None or is_plain else keyring.decrypt(text, key))
        except RecursionError:
            raise ValueError("the entry is nested too deeply") from None
        if not isinstance(entry, dict) or ("channel" in entry and is_plain):
            raise ValueError("expected a rule or an encrypted channel")
        return entry

    def _write(self, key: str, entry: Json) -> None:
        text, keyring = json.dumps(entry), self._keyring()
        if keyring is not None:
            text = keyring.encrypt(text, key)
        self._store.put_long(key, text, self._agent.now_ns(), None)
        self._agent.flush()
        self.apply()

    def _remove(self, keys: Iterable[str]) -> None:
        for key in keys:
            self._store.remove_long(key, self._agent.now_ns())
        self._agent.flush()
        self.apply()


def _channel(line: str) -> Channel:
    channel = Channel.parse(line)
    if channel.name not in SHAREABLE_CHANNELS:
        raise SettingError(
            f"{channel.name} runs code, so it stays in the settings file of a machine; "
            f"all can share {', '.join(SHAREABLE_CHANNELS)}"
        )
    return channel


def _written(value: object) -> RawValue:
    return RawValue(
        [_written(each) for each in value] if isinstance(value, list | tuple) else str(value),
        "rule",
    )


def _patterns(key: str, value: object) -> tuple[str, ...]:
    """Read `nodes` or `subjects`, given as a list or as text with commas."""
    return tuple(KEY_READERS[key](_written(value))) if value else ()


def _rule(entry: Json) -> Rule:
    name = entry[SUBJECT_RULE_KEY] if SUBJECT_RULE_KEY in entry else entry["rule"]
    keys = {
        key: _written(value)
        for key, value in entry.items()
        if key not in ("rule", SUBJECT_RULE_KEY)
    }
    return read_rule(str(name), RawValue(keys, "rule"))


def _describe_scope(rule: Rule) -> str:
    target = " on ".join(
        ", ".join(patterns) for patterns in (rule.subjects, rule.nodes) if patterns
    )
    return f"{rule.name} for {target}" if target else rule.name


def _without_digits(name: str) -> str:
    return re.sub(r"\d+", "0", name)


def _precedence(rule: Rule) -> list[tuple[bool, bool, int]]:
    """Order rules from the most specific to the least: subjects before nodes, names before
    patterns, long patterns before short ones.
    """
    return [_vagueness(rule.subjects), _vagueness(rule.nodes)]


def _vagueness(patterns: Sequence[str]) -> tuple[bool, bool, int]:
    return not patterns, any("*" in each for each in patterns), -max(map(len, patterns), default=0)
