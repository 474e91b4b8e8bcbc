"""Lets Python import the copies of modules that were saved beside a scenario.

Their folder is not added to `sys.path`. Libraries try to import many modules that are not
installed, and would then run files that the scenario never asked for.
"""

import sys
from collections.abc import Iterable, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

from priomon_sim.user_code.imports import find_imports


class _Finder:
    def __init__(self) -> None:
        self.folders: dict[str, str] = {}  # by top-level module

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, [self.folders[name]]) if name in self.folders else None
        if spec and spec.submodule_search_locations is not None:
            # A package without __init__.py would otherwise search `sys.path` for its folder.
            spec.submodule_search_locations = [str(Path(self.folders[name], name))]
        return spec


def offer_copies(folder: Path, modules: Iterable[str]) -> None:
    """Let these modules, and those that they import, come from `folder` if there is no other."""
    queue = list(modules)
    for module in queue:
        path = folder.joinpath(*module.split("."))
        for file in (path.with_suffix(".py"), path / "__init__.py"):
            if file.is_file():
                queue += find_imports(module, file, file.read_bytes()).difference(queue)

    saved = {entry.name.partition(".")[0] for entry in folder.iterdir()}
    if names := saved.intersection(module.partition(".")[0] for module in queue):
        finder = next((each for each in sys.meta_path if isinstance(each, _Finder)), None)
        if finder is None:
            sys.meta_path.append(finder := _Finder())
        finder.folders |= dict.fromkeys(names, str(folder.absolute()))
