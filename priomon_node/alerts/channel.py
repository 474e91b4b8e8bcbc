"""A way to tell people, as the setting `notify` names it.

A message is sent by a process of its own, see send.py. So the agent pays no memory for TLS and
mail, and a server that hangs, or a channel of your own that fails, does it no harm.
"""

from __future__ import annotations

import asyncio
import json
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from typing import Literal, NotRequired, TypedDict
from urllib.parse import parse_qs, urlsplit

from priomon_core.config import CLASS_PATH, PluginKind
from priomon_core.errors import SettingError
from priomon_node.alerts import ChannelError
from priomon_node.concurrency import run_command
from priomon_node.network.keys import KeyringError, read_secrets
from priomon_node.redaction import redact
from priomon_node.settings.values import RawValue, parse_text

CHANNELS = PluginKind(
    "priomon.channels",
    {
        "http": "priomon_node.alerts.send:webhook",
        "https": "priomon_node.alerts.send:webhook",
        "ntfy": "priomon_node.alerts.send:ntfy",
        "alertmanager": "priomon_node.alerts.send:alertmanager",
        "smtp": "priomon_node.alerts.send:mail",
        "smtps": "priomon_node.alerts.send:mail",
        "command": "priomon_node.alerts.send:command",
        "apprise": "priomon_node.alerts.send:apprise",
    },
)

State = Literal["firing", "resolved"]

SEND_COMMAND = (sys.executable, "-c", "from priomon_node.alerts.send import main; main()")
SEND_TIMEOUT_SECONDS = 45.0  # seconds
FILE_PREFIX = "file:"
NTFY_TOPIC = re.compile(r"[-\w]{1,64}", re.ASCII)  # of ntfy
# Where a URL names none; 443 for all others.
DEFAULT_PORTS = {"http": 80, "smtp": 587, "smtps": 465}


class Part(TypedDict):
    """One alert of a message."""

    rule: str
    node: str
    severity: str
    state: State
    text: str
    since_unix_seconds: float
    url: NotRequired[str]  # of the machine's page
    # The kind and name of what the alert is about, such as a file system.
    subject: NotRequired[dict[str, str]]
    reason: NotRequired[str]  # why it fires or was resolved


class Message(TypedDict):
    """What a channel is given. `severity` and `state` are those of the worst alert.

    `url` leads to the page of its machine, or to that of all if there are several; it is empty if
    the sender has no page.
    """

    title: str
    text: str
    severity: str
    state: State
    cluster: str
    sender: str
    url: str
    alerts: list[Part]


@dataclass(frozen=True, slots=True)
class Channel:
    """A channel by its name, and where it leads.

    `target` may hold secrets, so only `str()` is shown.
    """

    name: str
    target: str = field(repr=False)

    @classmethod
    def parse(cls, line: str) -> Channel:
        """Read a URL, NAME:TARGET or MODULE:FUNCTION:TARGET. Raises `SettingError`."""
        name, _, target = line.partition(":")
        own = (
            None
            if name in CHANNELS.built_in or name in CHANNELS.installed()
            else CLASS_PATH.match(line)
        )
        # Else it is a misspelt name.
        if own and find_spec(own[0].partition(":")[0].partition(".")[0]):
            name, target = own[0], line[own.end() + 1 :]
        CHANNELS.resolve(name)
        if not target.strip() and name in CHANNELS.built_in:
            raise SettingError(f"expected {name}: and where it leads, found {line!r}")
        channel = cls(name, line if target.startswith("//") else target)
        try:
            str(channel)
        except ValueError:  # which may quote a password
            raise SettingError(f"{name}: the server in this URL cannot be read") from None
        return channel

    def __str__(self) -> str:
        if self.name == "command":
            return f"command {self.target.split()[0]}"
        host = None if self.name == "apprise" else urlsplit(self.target).hostname
        return f"{self.name} {host}" if host else self.name

    def config_error(self) -> str:
        """Why this channel can never work; empty if it may."""
        if self.name == "command":
            return _fault_of_command(self.target)
        url = urlsplit(self.target)
        try:
            _ = url.port
        except ValueError:
            return "its port is not a number from 0 to 65535"
        if self.name in ("http", "https", "alertmanager") and not (
            url.scheme in ("http", "https") and url.hostname
        ):
            return "expected http://SERVER or https://SERVER"
        if self.name == "ntfy" and not NTFY_TOPIC.fullmatch(url.path.rpartition("/")[2]):
            return "its topic needs 1 to 64 of A-Z, a-z, 0-9, _ and -"
        if self.name in ("smtp", "smtps") and not url.scheme:
            return f"expected {self.name}://SERVER/?to=ADDRESS"
        if self.name in ("smtp", "smtps") and not (url.username or "to" in parse_qs(url.query)):
            return "it has no recipient; add ?to=ADDRESS"
        return ""

    async def send(self, message: Message, holds: Callable[[], bool] = lambda: True) -> str:
        """Send a message as long as it `holds`; returns what the other side answered.

        Raises `ChannelError`.
        """
        given = (
            json.dumps(
                {"place": CHANNELS.resolve(self.name), "target": self.target, "message": message}
            )
            + "\n"
        )
        try:
            async with asyncio.timeout(SEND_TIMEOUT_SECONDS):
                answer = json.loads(await run_command(SEND_COMMAND, given.encode(), holds))
        except TimeoutError:
            raise ChannelError(f"no answer within {SEND_TIMEOUT_SECONDS:g} s") from None
        except (OSError, ValueError) as error:
            raise ChannelError(self._redact(str(error))) from None
        if "error" in answer:
            raise ChannelError(self._redact(answer.pop("error")), **answer)
        return self._redact(str(answer["answer"]))

    def _redact(self, text: str) -> str:
        """Remove this channel's secrets from a response or an error.

        Every such text passes through here before it is shown.
        """
        if self.name == "ntfy" and "://" not in self.target:
            return redact(text, f"https://ntfy.sh/{self.target}")
        return redact(text, self.target)

    async def is_reachable(self) -> bool:
        """Whether the server in the channel's URL accepts connections."""
        url = urlsplit(self.target)
        with suppress(OSError, ValueError):
            async with asyncio.timeout(SEND_TIMEOUT_SECONDS):
                _, writer = await asyncio.open_connection(
                    url.hostname or "ntfy.sh", url.port or DEFAULT_PORTS.get(url.scheme, 443)
                )
            writer.close()
            return True
        return False


def _fault_of_command(line: str) -> str:
    from shlex import split  # few agents have to run a command
    from shutil import which

    try:
        program = split(line)[0]
    except ValueError:
        return "it has an unclosed quote"
    return "" if which(program) else f"there is no program {program}"


def _split(line: str) -> Iterator[str]:
    """The channels between the commas of a line.

    A comma that no channel follows belongs to the one before it.
    """
    begun = ""
    for piece in line.split(","):
        name, is_channel, _ = piece.strip().partition(":")
        if (
            begun
            and (is_channel or name == "none")
            and not (
                begun.startswith("command:") and name not in (*CHANNELS.built_in, FILE_PREFIX[:-1])
            )
        ):
            yield begun.strip()
            begun = piece
        else:
            begun = f"{begun},{piece}" if begun else piece
    yield begun.strip()


def read_channels(written: RawValue) -> tuple[Channel, ...]:
    """The setting `notify`: a list, or text with commas. file:PATH stands for the lines of a file
    that only its owner may read.

    Raises `SettingError`.
    """
    entries = written.value if isinstance(written.value, list) else [written]
    found: list[Channel] = []
    for line in (line for entry in entries for line in _split(parse_text(entry))):
        if line.startswith(FILE_PREFIX):
            try:
                secrets, _ = read_secrets(
                    written.folder / Path(line.removeprefix(FILE_PREFIX)).expanduser(),
                    "channel",
                    "such as ntfy:my-topic",
                )
            except KeyringError as error:
                raise SettingError(str(error)) from None
            found += (Channel.parse(secret) for _, secret in secrets)
        elif line != "none":
            found.append(Channel.parse(line))
    return tuple(dict.fromkeys(found))
