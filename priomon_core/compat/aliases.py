"""Loads the table of aliases, aliases.toml: old import paths and their replacements."""

import tomllib
from importlib.resources import files

TEST_RULE = "test"  # a constant of release 0.1.0 that has no counterpart today

_TABLE = tomllib.loads(files(__package__).joinpath("aliases.toml").read_text("utf-8"))

MOVED_MODULES: dict[str, str] = _TABLE["modules"]
REPLACED_NAMES: dict[str, str] = _TABLE["replaced"]


def _full_path(old_module: str, new_name: str) -> str:
    """Return the dotted path of `new_name`, which the table gives with or without its module."""
    if "." in new_name:
        return new_name
    return f"{MOVED_MODULES.get(old_module, old_module)}.{new_name}"


MOVED_NAMES: dict[str, str] = {
    f"{old_module}.{old_name}": _full_path(old_module, new_name)
    for old_module, names in _TABLE["names"].items()
    for old_name, new_name in names.items()
}
