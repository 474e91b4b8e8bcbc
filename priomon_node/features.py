"""The interface through which the monitor's features extend the command line.

A node measures, gossips and detects failures by itself. Everything else is a feature of the
monitor, which may not be installed. This is not an interface for users' plug-ins.
"""

from __future__ import annotations

from enum import StrEnum
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from typing import Any, NamedTuple

MONITOR = "priomon_monitor"


class Heading(StrEnum):
    """The headings of `priomon --help`, in their order."""

    CLUSTER = "Set up a cluster"
    ALERT = "Get alerts"
    OBSERVE = "See what is happening"
    STUDY = "Study gossip protocols"
    SET_UP = "Set up"
    MONITOR = "Monitor"
    MAINTAIN = "Maintain"
    AUTOMATE = "Automate"
    ADVANCED = "Advanced"
    EXPERIMENT = "Experiment"


class Command(NamedTuple):
    """A subcommand, given as "module:name", and its place in the help."""

    path: str
    heading: Heading
    position: int = 0
    """Under a heading, lower positions come first, and equal ones in the order of declaration."""
    as_default: str = ""
    """The variant that runs if no subcommand is given. A feature's replaces the node's."""

    @property
    def name(self) -> str:
        return self.path.partition(":")[2]


class Feature(NamedTuple):
    """The parts of one feature that are used outside an agent. All are optional.

    Each part is given as "module:name", so that a process imports only the parts that it uses.
    """

    sections: tuple[str, ...] = ()
    """Subclasses of the monitor's `Section`, one for each part of the cluster's configuration."""

    commands: tuple[Command, ...] = ()
    findings: str | None = None
    """For `doctor`: a function (client, status, overview) that yields (fine, text, advice)."""
    status_rows: tuple[tuple[str, str], ...] = ()
    """For `status`: keys of /v1/status, each with a function (value) that yields (label, text)."""
    show_sections: str | None = None
    """For `show`: a function (client, machines, name or None) that yields lists of lines."""
    show_fields: str | None = None
    """For `show NODE --json`: a function (client, machine) that returns more fields."""
    output_position: int = 0
    """`doctor`, `status` and `show` print the parts of features with lower positions first."""
    root_service: str | None = None
    """The name of a module that is a `priomon_node.cli.root_services.RootService`."""
    leave_cluster: str | None = None
    """For `join`: a function (state directory, folder for old files, machine's name) that sets
    aside what the feature knows of the previous cluster, and returns a message or ""."""
    serves_page: bool = False
    """Whether the feature serves a web page at /, which `up` then announces."""


@cache
def installed_features() -> tuple[Feature, ...]:
    """Return the monitor's features, or none if the monitor is not installed."""
    if find_spec(MONITOR) is None:
        return ()
    return tuple(load(f"{MONITOR}.features:FEATURES"))


def features_in_output_order() -> list[Feature]:
    """Return the installed features, sorted by `Feature.output_position`."""
    return sorted(installed_features(), key=lambda feature: feature.output_position)


def has_page() -> bool:
    """Return whether an installed feature serves a web page."""
    return any(feature.serves_page for feature in installed_features())


def load(path: str) -> Any:
    """Import and return the object at "module:name"."""
    module, _, name = path.partition(":")
    return getattr(import_module(module), name)
