"""The cluster-wide settings, which are entries of the replicated configuration store.

Each setting has an entry of its own, so changes to different settings never overwrite each other.
A cluster without a key can share them, except the secret ones; see store.py.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import SplitResult, urlsplit

from priomon_core.errors import FieldError, SettingError
from priomon_monitor.configuration.names import suggest_or

if TYPE_CHECKING:
    from priomon_core.shared.store import Store

KEY_PREFIX = "setting "  # of the keys in the configuration store
# An entry must be printable, so symbols stand in for a line break and for the joiner in emoji.
TO_STORED = str.maketrans(
    "\n\N{ZERO WIDTH JOINER}", "\N{SYMBOL FOR LINE FEED}\N{SYMBOL FOR SUBSTITUTE}"
)
FROM_STORED = {symbol: character for character, symbol in TO_STORED.items()}


class ClusterSetting(NamedTuple):
    """A cluster-wide setting. Its value is text, which is empty while it is not set.

    `parse` returns the value in its stored form, or raises `SettingError`.
    """

    description: str
    max_bytes: int
    parse: Callable[[str], str] = str
    is_secret: bool = False
    has_lines: bool = False


def _split_url(text: str, example: str) -> SplitResult:
    try:
        url = urlsplit(text)
        is_valid = url.scheme in ("http", "https") and url.hostname and url.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or " " in text:
        raise SettingError(f"expected a URL such as {example}")
    return url


def _parse_watchdog(text: str) -> str:
    return _split_url(text, "https://hc-ping.com/UUID").geturl()


def _parse_public_url(text: str) -> str:
    url = _split_url(text, "https://monitor.example.org")
    if "@" in url.netloc or "?" in text or "#" in text:
        raise SettingError("expected a URL without a user name, a query (?) or a fragment (#)")
    return url.geturl().rstrip("/")


CLUSTER_SETTINGS = {
    "public_url": ClusterSetting(
        "The web page's address in notifications, such as that of a reverse proxy.",
        200,
        _parse_public_url,
    ),
    "status_title": ClusterSetting("The heading of the public status page.", 100),
    "status_notice": ClusterSetting(
        "An announcement at the top of the public status page.", 700, has_lines=True
    ),
    "watchdog": ClusterSetting(
        "An outside URL that the cluster pings every 2 min while it can send alerts.",
        500,
        _parse_watchdog,
        is_secret=True,
    ),
}


def parse_cluster_setting(name: str, value: object) -> str:
    """Return a setting's value in its stored form. None and "" mean that it is not set.

    Line breaks become spaces, unless the setting has lines. Raises `FieldError`.
    """
    if name not in CLUSTER_SETTINGS:
        advice = suggest_or(
            name, CLUSTER_SETTINGS, f"expected one of {', '.join(CLUSTER_SETTINGS)}"
        )
        raise FieldError(name, f"there is no such cluster-wide setting; {advice}")
    if not isinstance(value, str | None):
        raise FieldError(name, f"expected text, found {value!r}")
    setting, text = CLUSTER_SETTINGS[name], (value or "").translate(FROM_STORED).strip()
    lines = text.splitlines() if setting.has_lines else [text]
    text = "\n".join(" ".join(line.split()) for line in lines)
    stored = text.translate(TO_STORED)
    if unprintable := [character for character in stored if not character.isprintable()]:
        raise FieldError(name, f"expected printable text, found {unprintable[0]!r}")
    if (size := len(stored.encode())) > setting.max_bytes:
        raise FieldError(name, f"expected at most {setting.max_bytes} bytes, found {size}")
    try:
        return setting.parse(text) if text else ""
    except SettingError as error:
        raise FieldError(name, str(error)) from None


def read_cluster_settings(config: Store, now: int) -> dict[str, str]:
    """Return the value of every setting that is not secret, by name."""
    values = {name: "" for name, setting in CLUSTER_SETTINGS.items() if not setting.is_secret}
    for name in values:
        if entry := config.get(KEY_PREFIX + name, now):
            with suppress(SettingError):  # in a cluster without a key, anybody can write entries
                values[name] = parse_cluster_setting(name, entry.text)
    return values


def change_cluster_settings(config: Store, changes: Mapping[str, object], now: int) -> None:
    """Change settings that are not secret. Raises `SettingError`, and then changes none of them."""
    current = read_cluster_settings(config, now)
    values = {name: parse_cluster_setting(name, value) for name, value in changes.items()}
    texts = {KEY_PREFIX + name: text for name, text in values.items() if text != current[name]}
    config.put({key: text.translate(TO_STORED) for key, text in texts.items() if text}, now, None)
    config.remove([key for key, text in texts.items() if not text], now)
