"""Plugin classes are found by built-in name, by entry point, and as MODULE:CLASS."""

from pathlib import Path

import pytest

from priomon_core.config import DETECTORS, FILTERS, STRATEGIES, GossipSettings, PluginKind
from priomon_core.errors import SettingError
from priomon_core.tree import Tree


@pytest.fixture(autouse=True)
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Install a package with an entry point for a strategy called `mine`."""
    (tmp_path / "my_package.py").write_text("class Mine: ...\n")
    information = tmp_path / "my_package-1.dist-info"
    information.mkdir()
    (information / "METADATA").write_text("Metadata-Version: 2.1\nName: my-package\nVersion: 1\n")
    (information / "entry_points.txt").write_text("[priomon.strategies]\nmine = my_package:Mine\n")
    monkeypatch.syspath_prepend(tmp_path)


@pytest.mark.parametrize("kind", [STRATEGIES, DETECTORS, FILTERS], ids=lambda kind: kind.group)
def test_every_built_in_plugin_name_loads_a_class(kind: PluginKind) -> None:
    assert all(isinstance(kind.load(name), type) for name, place in kind.built_in.items() if place)


def test_plugin_is_loaded_by_path_or_entry_point() -> None:
    assert STRATEGIES.load("my_package:Mine") is STRATEGIES.load("mine")
    assert STRATEGIES.load("priomon_core.tree:Tree") is Tree
    assert GossipSettings(strategy="mine").strategy == "mine"


@pytest.mark.parametrize(
    "name",
    ["min", "my_package", "my_package:", ":Mine", "..my_package:Mine", "my package:Mine", ""],
)
def test_unknown_name_is_refused_with_the_valid_choices(name: str) -> None:
    with pytest.raises(SettingError) as error:
        STRATEGIES.resolve(name)
    assert (
        str(error.value)
        == f"expected scuttlebutt, rumor, tree, mine or MODULE:CLASS, found {name!r}"
    )


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("my_pakcage:Mine", "No module named 'my_pakcage'"),
        ("my_package:Yours", "has no attribute 'Yours'"),
    ],
)
def test_missing_class_fails_only_when_it_is_loaded(name: str, message: str) -> None:
    assert STRATEGIES.resolve(name) == name
    with pytest.raises(
        SettingError,
        match=(
            f"{name} cannot be loaded: .*{message}.*; "
            "my_pa.*age must be on Python's path and define "
        ),
    ):
        STRATEGIES.load(name)
