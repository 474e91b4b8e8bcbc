"""File systems as the subjects of alerts."""

from __future__ import annotations

from priomon_core.cluster.filesystems import FileSystem
from priomon_core.incidents import FILESYSTEM, Subject
from priomon_node.web.view import Machine


def subject_of(machine: Machine, filesystem: FileSystem) -> Subject:
    """Return the subject for a file system."""
    return Subject.part(machine.name, FILESYSTEM, filesystem.mount)
