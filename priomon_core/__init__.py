"""The protocol of PrioMon as a pure state machine: no clock, no socket, no file, no numpy.

Start reading at `node.GossipNode`; docs/algorithm.md tells the theory and the invariants. This file only says how modules are found:
compiled or not, and by the names that they had in earlier releases.

Modules with a .pxd file beside them can be compiled (see setup.py). The same source also runs as it is, only slower. That is what happens
where nothing was compiled, where the variable PRIOMON_PURE is set, and in a checkout whose source has changed since.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import EXTENSION_SUFFIXES, SOURCE_SUFFIXES, FileFinder, ModuleSpec, SourceFileLoader
from pathlib import Path
from types import ModuleType

__version__ = "0.2.0"

ROOT = Path(__file__).parent.parent


def _is_current() -> bool:
    """Whether every module has its compiled form, in a checkout one that is newer than the source."""
    is_checkout = (ROOT / "setup.py").exists()
    for types in ROOT.glob("priomon_*/**/*.pxd"):
        source, built = types.with_suffix(".py"), types.with_suffix(EXTENSION_SUFFIXES[0])
        if types.stem == "cells":
            continue
        if not built.exists():
            return False
        if is_checkout and built.stat().st_mtime < max(source.stat().st_mtime, types.stat().st_mtime):
            print(f"priomon: {source} has changed since it was compiled, so all runs as plain Python; make compile", file=sys.stderr)
            return False
    return True


IS_COMPILED = not os.environ.get("PRIOMON_PURE") and _is_current()

if not IS_COMPILED:  # look for source files only
    for folder in {types.parent for types in ROOT.glob("priomon_*/**/*.pxd")}:
        sys.path_importer_cache[str(folder)] = FileFinder(str(folder), (SourceFileLoader, SOURCE_SUFFIXES))


MODULES = {
    "priomon_core.announcements": "priomon_core.incidents",
    "priomon_core.codec": "priomon_core.wire",
    "priomon_core.description": "priomon_core.identity",
    "priomon_core.events": "priomon_core.beliefs",
    "priomon_core.former": "priomon_core",
    "priomon_core.homes": "priomon_core.identity",
    "priomon_core.knowledge": "priomon_core",
    "priomon_core.knowledge.filter": "priomon_core.filter",
    "priomon_core.knowledge.holdings": "priomon_core.replica",
    "priomon_core.knowledge.replica": "priomon_core.replica",
    "priomon_core.knowledge.rows": "priomon_core.table",
    "priomon_core.membership": "priomon_core",
    "priomon_core.membership.awareness": "priomon_core.swim",
    "priomon_core.membership.beliefs": "priomon_core.beliefs",
    "priomon_core.membership.claims": "priomon_core.beliefs",
    "priomon_core.membership.detector": "priomon_core.swim",
    "priomon_core.membership.relays": "priomon_core.relays",
    "priomon_core.membership.renewal": "priomon_core.renewal",
    "priomon_core.membership.swim": "priomon_core.swim",
    "priomon_core.membership.watch": "priomon_core.watch",
    "priomon_core.membership.why": "priomon_core.why",
    "priomon_core.notifier": "priomon_core.incidents",
    "priomon_core.outages": "priomon_core.incidents",
    "priomon_core.plugins": "priomon_core.config",
    "priomon_core.release": "priomon_core.identity",
    "priomon_core.strategies": "priomon_core",
    "priomon_core.strategies.base": "priomon_core.strategy",
    "priomon_core.strategies.scuttlebutt": "priomon_core.repair",
    "priomon_node.keys": "priomon_node.network.keys",
    "priomon_node.seal": "priomon_node.network.seal",
}

NAMES = {
    "priomon_core.wire.DeltaFrame": "priomon_core.messages.Delta",
    "priomon_core.wire.DigestFrame": "priomon_core.messages.Digest",
    "priomon_core.wire.News": "priomon_core.messages.Update",
}
"""What has other fields now, so that a program has to be changed."""


def missing(module: str, name: str) -> Exception:
    """What a module raises that lacks a name."""
    if now := NAMES.get(f"{module}.{name}"):
        return ImportError(f"{module}.{name} is {now} now, with other fields; docs/algorithm.md shows how to use it")
    return AttributeError(f"module {module!r} has no attribute {name!r}")


class Former:
    """Finds and loads a module by its former path. `importlib.abc` has the interface, and would load a hundred modules."""

    def find_spec(self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        """See `MetaPathFinder`."""
        return ModuleSpec(fullname, self) if fullname in MODULES else None  # type: ignore[arg-type]  # it has all that is asked for

    def create_module(self, spec: ModuleSpec) -> None:
        """See `Loader`."""

    def exec_module(self, module: ModuleType) -> None:
        """Put today's module in the place of the new, empty one."""
        sys.modules[module.__name__] = import_module(MODULES[module.__name__])


sys.meta_path.insert(0, Former())
