"""Moves uptime records when checks and heartbeats are renamed.

Each agent follows each renaming once, whenever it learns of it, and so does the copy of a peer's
records before it is merged. Only the time before a renaming moves, because another check may have
taken the name since.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from priomon_core.cluster.renames import MAX_RENAMES, Rename
from priomon_monitor.checks.uptime_record import Record
from priomon_monitor.history.timeline import subject_key

KINDS = ("check", "heartbeat")
REMOVED_SUFFIX = "~removed"  # for a removed check whose name is used again; no valid name has a ~

CheckKey = tuple[str, str]  # the machine of an own check or "", and the check's name


class Records(dict[CheckKey, Record]):
    """The uptime of all checks, as one agent has it."""

    followed: Sequence[str] | None = None
    """The keys of the renamings that it reflects, or None until `list_followed` has been asked."""

    def list_followed(self, renames: Sequence[Rename]) -> Iterable[str]:
        """Return the keys of those renamings that it reflected from the start."""
        return ()


class Renames(NamedTuple):
    """The cluster's renamings, the oldest first, and the current checks and heartbeats."""

    recorded: Sequence[Rename] = ()
    current_names: Collection[str] = ()

    def apply(self, records: Records, unix_now: int) -> bool:
        """Follow the renamings that `records` do not reflect yet. Return whether there were any."""
        renames = [each for each in self.recorded if each.old.partition(":")[0] in KINDS]
        if records.followed is None:
            records.followed = list(records.list_followed(renames))
        followed = set(records.followed)
        pending = [each for each in renames if each.key not in followed]
        names = self._find_names(records) if pending else {}
        for rename in pending:
            is_renamed_again = any(each.old == rename.new for each in pending)
            if "~" in rename.new and rename.new not in names and not is_renamed_again:
                continue  # the key is shortened, and the check's definition has not arrived yet
            old, new = (
                ("", names.get(key, key.partition(":")[2])) for key in (rename.old, rename.new)
            )
            if old in records and records[old].begins_before(rename.unix_seconds):
                earlier, records[old] = records[old].split(rename.unix_seconds)
                records.setdefault(new, Record()).merge(earlier, unix_now)
                if not records[old].days:
                    del records[old]
            records.followed = [*records.followed[-2 * MAX_RENAMES :], rename.key]
        return not followed.issuperset(records.followed)

    def _find_names(self, records: Records) -> dict[str, str]:
        """Return the names of all known checks and heartbeats, by their keys in the history."""
        known = {*self.current_names, *(name for _, name in records)}
        known |= {name + REMOVED_SUFFIX for name in known}
        return {subject_key(kind, name): name for kind in KINDS for name in known}
