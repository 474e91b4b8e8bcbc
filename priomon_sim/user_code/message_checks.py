"""Checks the peers and sizes that protocols pass, which compiled code then uses unchecked."""

import reprlib
from typing import Any

from priomon_core.errors import SettingError

MAX_MESSAGE_BYTES = 10**18  # byte counts have 64 bits


def check_peer(peer: Any, nodes: int) -> int:
    """Return a peer as an int. Raises `SettingError` unless it is the number of a node."""
    number = peer if type(peer) is int else _to_int(peer)
    if number is None or not 0 <= number < nodes:
        raise SettingError(f"send: found the peer {reprlib.repr(peer)}, expected 0 to {nodes - 1}")
    return number


def check_size(size: Any) -> int:
    """Return a size as an int. Raises `SettingError`."""
    number = size if type(size) is int else _to_int(size)
    if number is None or not 0 <= number <= MAX_MESSAGE_BYTES:
        raise SettingError(
            f"send: found the size {reprlib.repr(size)}, "
            f"expected a number of bytes from 0 to {MAX_MESSAGE_BYTES:.0e}"
        )
    return number


def _to_int(value: Any) -> int | None:
    """Return any kind of finite number without its fraction, and None for other values."""
    try:
        return None if isinstance(value, str | bytes) else int(value)
    except TypeError, ValueError, OverflowError:
        return None
