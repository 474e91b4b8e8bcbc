"""The protocol of PrioMon as a pure state machine: no clock, no socket, no file, no numpy.

Start reading at `node.GossipNode`; docs/algorithm.md tells the theory and the invariants. This file
chooses between the compiled and the plain modules, and installs the import hooks that keep the
import paths of earlier releases working (see `compat`).

Modules with a .pxd file beside them can be compiled (see setup.py). The same source also runs as it
is, only slower. That is what happens where nothing was compiled, where the variable PRIOMON_PURE is
set, and in a checkout whose source has changed since.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES, SOURCE_SUFFIXES, FileFinder, SourceFileLoader
from pathlib import Path

from priomon_core import compat

__version__ = "0.3.0"

ROOT = Path(__file__).parent.parent


def _is_current() -> bool:
    """Whether every module has its compiled form, in a checkout one that is newer than the source."""
    is_checkout = (ROOT / "setup.py").exists()
    for types in ROOT.glob("priomon_*/**/*.pxd"):
        source, built = types.with_suffix(".py"), types.with_suffix(EXTENSION_SUFFIXES[0])
        if types.stem == "arrays":
            continue
        if not built.exists():
            return False
        if is_checkout and built.stat().st_mtime < max(
            source.stat().st_mtime, types.stat().st_mtime
        ):
            print(
                (
                    f"priomon: {source} has changed since it was compiled, "
                    "so all runs as plain Python; make compile"
                ),
                file=sys.stderr,
            )
            return False
    return True


IS_COMPILED = not os.environ.get("PRIOMON_PURE") and _is_current()

if not IS_COMPILED:  # look for source files only
    for folder in {types.parent for types in ROOT.glob("priomon_*/**/*.pxd")}:
        sys.path_importer_cache[str(folder)] = FileFinder(
            str(folder), (SourceFileLoader, SOURCE_SUFFIXES)
        )

compat.install()
compat.add_fallback(sys.modules[__name__])
