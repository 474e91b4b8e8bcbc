"""Copies the files and modules that a scenario uses into its results folder."""

import re
import shutil
import sys
from pathlib import Path
from typing import Any

from priomon_results.files import replace_file
from priomon_sim.inputs.copies import INPUTS_FOLDER, hash_file, name_copy
from priomon_sim.inputs.folders import list_data_files
from priomon_sim.scenario.document import Scenario
from priomon_sim.user_code.sources import ModuleSource, find_sources

EARLIER_FOLDER = "earlier-versions"  # not an identifier, so it cannot collide with a package


class InputCopies:
    """The copies in a results folder.

    `copies` maps the path of each data file to its copy. `class_names` has the names under which
    the classes of the running script can be imported from its copy.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._inputs = folder / INPUTS_FOLDER
        self.copies: dict[Path, Path] = {}
        self.class_names: dict[str, str] = {}

    def add(self, scenario: Scenario) -> dict[str, Any]:
        """Copy a scenario's inputs, and return its settings with the paths of the copies."""
        for name, plugin in scenario.classes.items():
            # A name without a module belongs to an installed package, which need not be copied.
            if ":" not in name:
                continue
            for module, source in find_sources([plugin]).items():
                if module == "__main__":
                    script = re.sub(r"\W", "_", source.file.stem)
                    self.class_names[name] = name.replace("__main__", script, 1)
                    path = Path(f"{script}.py")
                else:
                    parts = module.split(".")
                    packages = parts if source.file.stem == "__init__" else parts[:-1]
                    path = Path(*packages, source.file.name)
                _warn_if_hidden(scenario.locate(INPUTS_FOLDER) / path, source)
                self._save_module(path, source.content)
        return scenario.dump(self._folder, self._copy_data)

    def _save_module(self, path: Path, content: bytes) -> None:
        """Save a module, and keep the version that it replaces, which made earlier results."""
        copy = self._inputs / path
        if copy.is_file():
            if (earlier := copy.read_bytes()) == content:
                return
            name = f"{hash_file(copy, 4)}-{path.name}"
            self._save_module(EARLIER_FOLDER / path.with_name(name), earlier)
        copy.parent.mkdir(parents=True, exist_ok=True)
        replace_file(copy, content)

    def _copy_data(self, file: Path) -> Path:
        """Copy a file, or the data files of a folder, under a name that depends on the content."""
        if file not in self.copies:
            copy = self.copies[file] = self._inputs / name_copy(file)
            if file.is_dir():
                for each in list_data_files(file):
                    _copy_file(each, copy / each.name)
            else:
                _copy_file(file, copy)
        return self.copies[file]


def _copy_file(file: Path, copy: Path) -> None:
    copy.parent.mkdir(parents=True, exist_ok=True)
    temporary = copy.with_name(f".{copy.name}.draft")
    shutil.copyfile(file, temporary)  # in chunks, because a recording may not fit in memory
    temporary.replace(copy)


def _warn_if_hidden(saved: Path, source: ModuleSource) -> None:
    """Print a note if a saved scenario runs with another version of a module than the saved one."""
    if saved.is_file() and saved.read_bytes() != source.content:
        print(
            f"note: using {source.file}, which differs from {saved}; "
            "a saved module is used only if Python finds no other",
            file=sys.stderr,
        )
