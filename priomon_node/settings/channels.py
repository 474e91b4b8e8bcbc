"""Parses notification channels, such as ntfy:TOPIC, from the setting `notify`.

`priomon_monitor.alerts.delivery` sends messages through them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from hashlib import blake2b
from importlib.util import find_spec
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from priomon_core.config import CLASS_PATH, PluginKind
from priomon_core.errors import SettingError
from priomon_node.platform.processes import split_command
from priomon_node.settings.filters import AlertFilter
from priomon_node.settings.quiet_hours import QuietHours, parse_quiet_hours
from priomon_node.settings.secrets import KeyringError, read_secrets
from priomon_node.settings.values import RawValue, parse_text

CHANNELS = PluginKind(
    "priomon.channels",
    {
        "http": "priomon_monitor.alerts.delivery.providers.web:webhook",
        "https": "priomon_monitor.alerts.delivery.providers.web:webhook",
        "ntfy": "priomon_monitor.alerts.delivery.providers.web:ntfy",
        "alertmanager": "priomon_monitor.alerts.delivery.providers.web:alertmanager",
        "smtp": "priomon_monitor.alerts.delivery.providers.mail:mail",
        "smtps": "priomon_monitor.alerts.delivery.providers.mail:mail",
        "command": "priomon_monitor.alerts.delivery.providers.command:command",
        "apprise": "priomon_monitor.alerts.delivery.providers.apprise:apprise",
    },
)

FILE_PREFIX = "file:"
NTFY_TOPIC = re.compile(r"[-\w]{1,64}", re.ASCII)
NO_FILTER = AlertFilter()
GENERATED_ID = re.compile(r"[0-9a-f]{8}")
MAX_NAME_LENGTH = 32


@dataclass(frozen=True, slots=True)
class Channel:
    """A notification channel: its type (`name`, such as "ntfy") and its destination (`target`).

    `target` may contain secrets. Use `str(channel)` in anything that users or logs see. Two
    channels with the same destination are equal, whatever their filters are.
    """

    name: str
    target: str = field(repr=False)
    filter: AlertFilter = field(default=NO_FILTER, compare=False)
    # The `receipt_name` of a shared channel, if it does not follow from the current address.
    receipts: str = field(default="", compare=False, repr=False)
    id: str = field(default="", compare=False, repr=False)  # only a shared channel has one
    quiet_hours: QuietHours | None = field(default=None, compare=False)
    file: Path | None = field(default=None, compare=False, repr=False)  # that of file:PATH

    @classmethod
    def parse(cls, line: str) -> Channel:
        """Parse a URL, NAME:TARGET or MODULE:FUNCTION:TARGET. Raises `SettingError`."""
        name, _, target = line.partition(":")
        if name not in CHANNELS.built_in and name not in CHANNELS.installed():
            function_path = CLASS_PATH.match(line)
            package = name.partition(".")[0]
            # If there is no such package, the name is a typo, and `resolve` reports it.
            if function_path and find_spec(package):
                name = function_path[0]
                target = line[function_path.end() + 1 :]
        CHANNELS.resolve(name)
        if not target.strip() and name in CHANNELS.built_in:
            raise SettingError(f"expected {name}:DESTINATION, found {line!r}")
        is_url = target.startswith("//")
        channel = cls(name, line if is_url else target)
        try:
            str(channel)
        except ValueError:  # its message may quote a password
            raise SettingError(f"{name}: the URL has an invalid host name") from None
        return channel

    def __str__(self) -> str:
        if self.name == "command":
            return f"command {self.target.split()[0]}"
        if self.name == "apprise":  # the host part of an Apprise URL is often a token
            return self.name
        host = urlsplit(self.target).hostname
        return f"{self.name} {host}" if host else self.name

    @property
    def full_name(self) -> str:
        """The type and the server, followed by the id of a shared channel."""
        return f"{self} #{self.id}" if self.id else str(self)

    @property
    def given_name(self) -> str:
        """The id if a user has chosen it, or else ""."""
        return "" if GENERATED_ID.fullmatch(self.id) else self.id

    @property
    def line(self) -> str:
        """The address in the form that `parse` accepts. It may contain secrets."""
        is_url = self.target.startswith(f"{self.name}://")
        return self.target if is_url else f"{self.name}:{self.target}"

    @property
    def receipt_name(self) -> str:
        """The name under which the cluster records what a shared channel was sent."""
        return self.receipts or short_hash(f"{self.name}:{self.target}")

    @property
    def is_secret(self) -> bool:
        """Whether the address may be all that a stranger needs to read or send messages."""
        if self.name in ("smtp", "smtps", "alertmanager"):
            return "@" in self.target.partition("?")[0]  # a login
        return self.name != "command"  # every user can see its arguments when it runs

    def config_error(self) -> str:
        """Return why this channel can never work, or an empty string if it looks valid."""
        if self.name == "command":
            return _command_error(self.target)
        if self.name == "apprise":  # its host and port are often the two halves of a token
            return ""
        url = urlsplit(self.target)
        try:
            _ = url.port
        except ValueError:
            return "the port must be a number from 0 to 65535"
        is_http_url = url.scheme in ("http", "https") and url.hostname
        if self.name in ("http", "https", "alertmanager") and not is_http_url:
            return "expected http://SERVER or https://SERVER"
        if self.name == "ntfy" and not NTFY_TOPIC.fullmatch(url.path.rpartition("/")[2]):
            return "the topic must be 1 to 64 letters, digits, underscores or hyphens"
        if self.name in ("smtp", "smtps"):
            if not url.scheme:
                return f"expected {self.name}://SERVER/?to=ADDRESS"
            if not url.username and "to" not in parse_qs(url.query):
                return "the URL has no recipient; add ?to=ADDRESS"
        return ""


def check_channel_name(name: str) -> None:
    """Raise `SettingError` unless a name can be the id of a shared channel."""
    if not re.fullmatch(rf"[\w.-]{{1,{MAX_NAME_LENGTH}}}", name, re.ASCII):
        raise SettingError(
            f"expected a name of up to {MAX_NAME_LENGTH} ASCII letters, digits, dots, hyphens "
            "and underscores, such as phone"
        )


def short_hash(text: str) -> str:
    """Return a name for a channel's receipts that does not reveal its address."""
    return blake2b(text.encode(errors="backslashreplace"), digest_size=4).hexdigest()


def _command_error(command: str) -> str:
    from shutil import which

    try:
        program = split_command(command)[0]
    except ValueError:
        return "the command has an unclosed quote"
    return "" if which(program) else f"the program {program} was not found"


def _split_channels(line: str) -> Iterator[str]:
    """Split a comma-separated list of channels, keeping commas that are part of a channel."""
    current = ""
    for piece in line.split(","):
        if not current:
            current = piece
        elif _starts_new_channel(piece, current):
            yield current.strip()
            current = piece
        else:
            current = f"{current},{piece}"
    yield current.strip()


def _starts_new_channel(piece: str, previous: str) -> bool:
    name, colon, _ = piece.strip().partition(":")
    if not colon and name != "none":
        return False
    if previous.startswith("command:"):  # its arguments may contain commas and colons
        return name in CHANNELS.built_in or f"{name}:" == FILE_PREFIX
    return True


def _read_channel_file(path: Path) -> list[Channel]:
    try:
        lines, _ = read_secrets(path, "channel", "such as ntfy:my-topic")
    except KeyringError as error:
        raise SettingError(str(error)) from None
    return [replace(Channel.parse(line), file=path) for _, line in lines]


def read_channels(raw: RawValue) -> tuple[Channel, ...]:
    """Parse the setting `notify`, which is a list or comma-separated text. Raises `SettingError`.

    An item may be a mapping with `channel`, `quiet_hours` and the keys of a filter. file:PATH
    expands to the channels in that file, which must be readable only by its owner.
    """
    channels: dict[Channel, Channel] = {}
    for entry in raw.value if isinstance(raw.value, list) else [raw]:
        addresses, alert_filter, hours = _split_options(entry)
        for channel in _expand(addresses, raw.folder):
            first = channels.setdefault(
                channel, replace(channel, filter=alert_filter, quiet_hours=hours)
            )
            if (first.filter, first.quiet_hours) != (alert_filter, hours):
                raise SettingError(f"{channel} is listed twice, with different filters or hours")
    return tuple(channels.values())


def _split_options(entry: RawValue) -> tuple[str, AlertFilter, QuietHours | None]:
    """Return the addresses, the filter and the quiet hours in one item of `notify`."""
    if not isinstance(entry.value, dict):
        return parse_text(entry), NO_FILTER, None
    if "channel" not in entry.value:
        raise SettingError("expected a channel, as in {channel: ntfy:TOPIC, severity: critical}")
    fields = {
        key: [item.value for item in raw.value] if isinstance(raw.value, list) else raw.value
        for key, raw in entry.value.items()
        if key != "channel"
    }
    hours = parse_quiet_hours(fields.pop("quiet_hours", None))
    return parse_text(entry.value["channel"]), AlertFilter.from_json(fields), hours


def _expand(addresses: str, folder: Path) -> Iterator[Channel]:
    for line in _split_channels(addresses):
        if line.startswith(FILE_PREFIX):
            yield from _read_channel_file(
                folder / Path(line.removeprefix(FILE_PREFIX)).expanduser()
            )
        elif line != "none":
            yield Channel.parse(line)
