"""Names incidents. An *incident* is a rule and a subject, such as disk_full on /srv of db-1.

episodes.py records whether an incident fires, and receipts.py what each channel was sent about it.
"""

from __future__ import annotations

from functools import lru_cache
from hashlib import blake2b
from typing import NamedTuple, Protocol

from priomon_core.shared.registry import Stores
from priomon_core.shared.status import clean_text

DOWN = "down"  # the rule for a node that is dead or does not come back
CUT_OFF = "cut-off"  # the rule for a node that sees no majority
MACHINES = ""  # the scope of channels that are configured on single machines
CLUSTER = "cluster "  # the scope of the cluster's shared channels
MACHINE = "machine"  # kinds of subjects
FILESYSTEM = "filesystem"

MAX_SUBJECT_BYTES = 80  # the longest subject name in an incident's key


class HasStores(Protocol):
    """A node, or anything else that gives access to its stores."""

    @property
    def stores(self) -> Stores: ...


class Subject(NamedTuple):
    """The subject of an incident: the machine `node`, or its part with this `kind` and `name`.

    A subject that belongs to the whole cluster, such as a check, has an empty `node`.
    """

    node: str
    kind: str = MACHINE
    name: str = ""

    @classmethod
    def part(cls, node: str, kind: str, name: str) -> Subject:
        """Return a part of a machine.

        A name that cannot be used in a key is shortened and made unique with a hash.
        """
        if name.isprintable() and len(_escape(name).encode()) <= MAX_SUBJECT_BYTES:
            return cls(node, kind, name)
        suffix = "~" + blake2b(name.encode(errors="backslashreplace"), digest_size=4).hexdigest()
        prefix = clean_text(name, MAX_SUBJECT_BYTES)
        while len(_escape(prefix + suffix).encode()) > MAX_SUBJECT_BYTES:
            prefix = prefix[:-1]
        return cls(node, kind, prefix + suffix)

    @classmethod
    @lru_cache(maxsize=1024)  # every check and job is looked up each second
    def of_cluster(cls, kind: str, name: str) -> Subject:
        """Return a subject that belongs to no machine."""
        return cls.part("", kind, name)

    @property
    def is_cluster_wide(self) -> bool:
        """Whether the subject belongs to no machine."""
        return not self.node and self.kind != MACHINE

    @property
    def has_source(self) -> bool:
        """Whether the subject, such as a check or a container, has a state of its own.

        Machines and file systems do not: their incidents come from alert rules.
        """
        return self.kind not in (MACHINE, FILESYSTEM)


class Incident(NamedTuple):
    """An alert's identity: the name of the rule, and the subject (such as a machine) concerned."""

    rule: str
    subject: Subject

    @property
    def key(self) -> str:
        """The incident's name, which is the same on all nodes.

        It is "RULE NODE" for a machine, "RULE:KIND:NAME NODE" for a part of a machine, and
        "RULE:KIND:NAME" for a subject of the cluster.
        """
        node, kind, name = self.subject
        if kind == MACHINE:
            return f"{self.rule} {node}".removesuffix(" ")
        return f"{self.rule}:{kind}:{_escape(name)} {node}".removesuffix(" ")

    @classmethod
    def parse(cls, key: str) -> Incident:
        """Return the incident that has this key."""
        head, _, node = key.partition(" ")
        rule, _, part = head.partition(":")
        if not part:
            return cls(rule, Subject(node))
        kind, _, name = part.partition(":")
        return cls(rule, Subject(node, kind, name.replace("%20", " ").replace("%25", "%")))


def _escape(name: str) -> str:
    return name.replace("%", "%25").replace(" ", "%20")


def rule_of(incident: str) -> str:
    """Return the rule in an incident's key."""
    return incident.partition(" ")[0].partition(":")[0]
