"""The file systems of each machine, as a topic of the status store.

A file system is published again only when its use has moved by more than `ERROR_BOUND`, or across
a value at which an alert begins or ends, so an idle cluster sends nothing.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping
from hashlib import blake2b
from typing import NamedTuple

from priomon_core.shared.entry import deduplicate
from priomon_core.shared.status import (
    DECODE_ERRORS,
    StatusItem,
    StatusStore,
    clean_text,
    encode_json,
)

TOPIC = "fs"
ERROR_BOUND = 0.5  # percentage points
MAX_MOUNT_BYTES = 180  # the space in a key that remains after the longest machine name
ERRORS_TOPIC = "fs_errors"
ERRORS_IMPORTANCE = 50  # that of a file system that is half full
MAX_ERROR_BYTES = 300


class FileSystem(NamedTuple):
    """A mounted file system.

    `size` and `used` are bytes, without the blocks that are reserved for root. `percent` is the
    share of bytes or of inodes in use, whichever is higher, as in the `storage` metric.
    `inodes_percent` is None if the file system has no fixed number of inodes. `metric` names its
    own metric, such as storage_home, and is empty if it has none.
    """

    mount: str
    size: int
    used: int
    percent: float
    inodes_percent: float | None = None
    metric: str = ""


def get_filesystems(status: StatusStore, machine: str) -> tuple[FileSystem, ...]:
    """Return a machine's file systems by mount point. The tuple is reused until they change."""
    return status.get_parsed(machine, TOPIC, _decode_all) or ()


def publish_filesystems(
    status: StatusStore,
    filesystems: Iterable[FileSystem],
    now: int,
    thresholds: Collection[float] = (),
) -> None:
    """Publish the file systems of the local machine.

    A published percentage is on the same side of all `thresholds` as the measured one. If the file
    systems exceed the machine's quota, the fullest ones are kept.
    """
    published = {each.mount: each for each in get_filesystems(status, status.own_name())}
    items = {}
    for measured in filesystems:
        mount = _printable(measured.mount)
        shown = published.get(mount)
        if shown is None or _differs(shown, measured) or _crosses(shown, measured, thresholds):
            shown = measured
        items[mount] = StatusItem(_encode(shown), importance=shown.percent)
    status.publish(TOPIC, items, now)


def read_filesystem_errors(status: StatusStore, machine: str) -> Mapping[str, str]:
    """Return why storage metrics of a machine have no value."""
    return status.get(machine, ERRORS_TOPIC)


def publish_filesystem_errors(status: StatusStore, errors: Mapping[str, str], now: int) -> None:
    """Publish why storage metrics of the local machine have no value, by the metric's name."""
    items = {
        metric: StatusItem(clean_text(error, MAX_ERROR_BYTES), ERRORS_IMPORTANCE)
        for metric, error in errors.items()
    }
    status.publish(ERRORS_TOPIC, items, now)


def _differs(published: FileSystem, measured: FileSystem) -> bool:
    """Return whether a file system's measured size or usage has changed enough to republish."""
    # The size needs a tolerance too: a ZFS dataset's size changes with every write to its pool.
    tolerated_bytes = measured.size * ERROR_BOUND / 100
    return (
        published.metric != measured.metric
        or abs(published.size - measured.size) > tolerated_bytes
        or abs(published.used - measured.used) > tolerated_bytes
        or abs(published.percent - measured.percent) > ERROR_BOUND
        or abs((published.inodes_percent or 0) - (measured.inodes_percent or 0)) > ERROR_BOUND
    )


def _crosses(published: FileSystem, measured: FileSystem, thresholds: Iterable[float]) -> bool:
    low, high = sorted((published.percent, round(measured.percent, 2)))
    return low != high and any(low <= threshold <= high for threshold in thresholds)


def _printable(mount: str) -> str:
    """Return a mount point as a valid key.

    If the mount point has to be changed, a hash is appended to keep the key unique.
    """
    if mount.isprintable() and len(mount.encode()) <= MAX_MOUNT_BYTES:
        return mount
    suffix = "~" + blake2b(mount.encode(errors="replace"), digest_size=4).hexdigest()
    return clean_text(mount, MAX_MOUNT_BYTES - len(suffix)) + suffix


def _encode(filesystem: FileSystem) -> str:
    inodes = None if filesystem.inodes_percent is None else round(filesystem.inodes_percent, 2)
    percent = round(filesystem.percent, 2)
    return encode_json([filesystem.size, filesystem.used, percent, inodes, filesystem.metric])


def _decode_all(texts: Mapping[str, str]) -> tuple[FileSystem, ...]:
    decoded = (_decode(mount, text) for mount, text in texts.items())
    return tuple(filesystem for filesystem in decoded if filesystem is not None)


def _decode(mount: str, text: str) -> FileSystem | None:
    """Parse a published text, or return None if it is invalid. Later releases may append fields."""
    try:
        size, used, percent, inodes, metric, *_ = json.loads(text)
        filesystem = FileSystem(
            deduplicate(mount),
            int(size),
            int(used),
            float(percent),
            None if inodes is None else float(inodes),
            deduplicate(str(metric)),
        )
    except DECODE_ERRORS:
        return None
    has_valid_bytes = 0 <= filesystem.used < 1 << 80 and 0 <= filesystem.size < 1 << 80
    has_valid_shares = (
        0 <= filesystem.percent <= 100 and 0 <= (filesystem.inodes_percent or 0) <= 100
    )
    if has_valid_bytes and has_valid_shares and filesystem.metric.isprintable():
        return filesystem
    return None
