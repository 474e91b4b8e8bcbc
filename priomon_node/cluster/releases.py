"""The table of what each release can do, for clusters that are being upgraded.

Ask for a capability instead of comparing versions, as in `QUIET_HOURS.is_in("0.4.0")`.
"""

from __future__ import annotations

import re
from typing import NamedTuple

FIRST_RELEASE = "0.1.0"  # its agents do not announce their release
_MAJOR_AND_MINOR = re.compile(r"([0-9]{1,9})\.([0-9]{1,9})")


class Capability(NamedTuple):
    """Something that agents can do from the release `since`, a major and a minor number."""

    since: tuple[int, int]

    def is_in(self, release: str | None) -> bool:
        """Return whether an agent that announces this release, or none, has the capability.

        A release in an unknown notation can only be a later one.
        """
        match = _MAJOR_AND_MINOR.match(release or FIRST_RELEASE)
        return match is None or (int(match[1]), int(match[2])) >= self.since


SHARED_CONFIGURATION = Capability(since=(0, 2))
TICKETS = Capability(since=(0, 2))  # accepts the requests of other agents' HTTP clients

SHARED_CHECKS = Capability(since=(0, 3))

API_CHECKS = Capability(since=(0, 4))
CHANNEL_FILTERS = Capability(since=(0, 4))
DATA_KEYS = Capability(since=(0, 4))
EPISODES = Capability(since=(0, 4))  # shares episodes, receipts and the versions of its rules
PLANNED_SILENCES = Capability(since=(0, 4))
REQUIRED_ITEMS = Capability(since=(0, 4))
UPTIME_EXPORT = Capability(since=(0, 4))

ALL_UNIT_TYPES = Capability(since=(0, 5))  # can require other systemd units than services
DELAYED_UPDATES = Capability(since=(0, 5))  # lets a moderate change of low priority wait
QUIET_HOURS = Capability(since=(0, 5))

AVERAGES = Capability(since=(0, 6))
LIMITED_DELAYS = Capability(since=(0, 6))  # respects the scale, and delays nothing after a refresh
RECORDING = Capability(since=(0, 6))
SHARED_METRICS = Capability(since=(0, 6))

ASSESSMENTS = Capability(since=(0, 7))  # judges thresholds on samples, and knows `resolve_at`
