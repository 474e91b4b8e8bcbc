"""Names the purposes by which traffic is split. traffic_ledger.py gives each message one."""

from __future__ import annotations

from enum import IntEnum


class Purpose(IntEnum):
    """The reason for which a message is sent. Results and other agents know only its `label`."""

    ROUTINE_UPDATES = 0
    CRITICAL_UPDATES = 1
    COPIES_OF_CRITICAL_UPDATES = 2
    COPIES_OF_HIGH_UPDATES = 3
    RESENDS = 4
    ACKS_AND_KEEPALIVES = 5
    BUILDING_THE_TREE = 6
    COMPARING_VERSIONS = 7
    REPAIR = 8
    FAILURE_DETECTION = 9
    CONGESTION_CONTROL = 10
    RELAYING = 11
    QUERIES = 12
    SHARED_STATE = 13
    FINDING_PATHS = 14
    RUMOURS = 15
    OTHER = 16

    @property
    def label(self) -> str:
        """The name in tables, such as "routine updates"."""
        return self.name.lower().replace("_", " ")
