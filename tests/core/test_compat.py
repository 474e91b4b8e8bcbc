"""Imports by the paths of earlier releases."""

import shutil
import subprocess
import sys
import warnings
from importlib import import_module
from importlib.machinery import EXTENSION_SUFFIXES

import pytest

from priomon_core import ROOT
from priomon_core.compat import aliases


def resolve(path):
    module, _, name = path.rpartition(".")
    return getattr(import_module(module), name)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize("old_path", aliases.MOVED_MODULES)
def test_old_module_path_exports_all_names_of_the_new_module(old_path):
    old, new = import_module(old_path), import_module(aliases.MOVED_MODULES[old_path])
    overridden = {*aliases.MOVED_NAMES, *aliases.MOVED_MODULES}
    if old is not new:  # a new module may have taken the old path
        overridden |= {f"{old_path}.{name}" for name in vars(old)}
    for name in [
        name
        for name in vars(new)
        if not name.startswith("_") and f"{old_path}.{name}" not in overridden
    ]:
        assert getattr(old, name) is getattr(new, name), name


def is_hidden_by_cython(path):
    """Return whether `path` is a C constant or function, which only plain Python can import."""
    module_name, _, name = path.rpartition(".")
    module = import_module(module_name)
    return not module.__file__.endswith(".py") and name not in vars(module)


def test_moved_names_resolve_to_their_new_location_with_a_warning():
    for old_path, new_path in aliases.MOVED_NAMES.items():
        if is_hidden_by_cython(new_path):
            continue
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            found = resolve(old_path)
        assert found is resolve(new_path), old_path
        assert f"{old_path} has moved to {new_path}" in [str(warning.message) for warning in caught]


def test_module_that_reuses_an_old_path_still_resolves_the_names_that_moved_away(monkeypatch):
    monkeypatch.setitem(aliases.MOVED_MODULES, "priomon_core.errors", "priomon_core.state.identity")
    with pytest.warns(DeprecationWarning, match="has moved to priomon_core.state.identity.Address"):
        assert resolve("priomon_core.errors.Address") is resolve(
            "priomon_core.state.identity.Address"
        )
    assert not hasattr(import_module("priomon_core.errors"), "nothing")


def run_python(code):
    return subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)


@pytest.mark.parametrize(
    "statement",
    [
        "import priomon_core.codec",
        "from priomon_core import MODULES",
        "from priomon_core import codec",
    ],
)
def test_deprecation_warning_points_at_the_import_statement(statement):
    assert run_python(f"pass\n{statement}").stderr.startswith(
        "<string>:2: DeprecationWarning: priomon_core."
    )


def test_submodule_of_a_moved_package_can_be_imported_by_name():
    done = run_python(
        "from priomon_core.strategies import scuttlebutt; print(scuttlebutt.__name__)"
    )
    assert done.stdout == "priomon_core.repair\n"


def test_importing_an_old_submodule_does_not_shadow_a_function_of_the_same_name():
    done = run_python(
        "import priomon_node.cli.main; from priomon_node.cli import main; print(callable(main))"
    )
    assert done.stdout == "True\n"


@pytest.mark.verify
def test_compiled_module_left_at_an_old_path_does_not_hide_the_alias(tmp_path, monkeypatch):
    for package in ("priomon_core", "priomon_sim"):
        ignored = shutil.ignore_patterns("*.so", "__pycache__")
        shutil.copytree(ROOT / package, tmp_path / package, ignore=ignored)
    (tmp_path / f"priomon_sim/strategies/rumor{EXTENSION_SUFFIXES[0]}").touch()
    monkeypatch.chdir(tmp_path)
    done = run_python("from priomon_sim.strategies import rumor; print(rumor.__file__)")
    assert done.stdout == f"{tmp_path / 'priomon_core/baselines/rumor.py'}\n", done.stderr


def test_alias_table_is_not_loaded_by_imports_of_current_paths():
    done = run_python(
        "import sys, priomon_node.run; from priomon_core import wire; "
        "print('priomon_core.compat.aliases' in sys.modules)"
    )
    assert done.stdout == "False\n"


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        ("import priomon_core.nothing", "No module named 'priomon_core.nothing'"),
        ("from priomon_core.node import Nothing", "cannot import name 'Nothing'"),
        (
            "from priomon_core.wire import News",
            "was replaced by priomon_core.state.messages.Update",
        ),
    ],
)
def test_unknown_path_fails_with_an_import_error(statement, message):
    with pytest.raises(ImportError, match=message):
        exec(statement, {})
