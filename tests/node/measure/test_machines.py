"""Runs all collectors on the machines described in machines/README.md, intact and corrupted."""

from __future__ import annotations

import errno
import os
from pathlib import Path
from random import Random
from typing import Any

import pytest
import yaml

from priomon_core.config import SECOND
from priomon_node.measure import storage
from priomon_node.measure.samples import Machine, collector_classes
from priomon_node.measure.storage import FileSystem
from tests.support.fake_sysfs import redirect_psutil

FOLDER = Path(__file__).parent / "machines"
NAMES = {metric.name for kind in collector_classes() for metric in kind.measures}
LATER = 11 * SECOND


def build(root: Path, files: dict[str, Any]) -> None:
    for name, content in files.items():
        path = root / name
        if name.endswith("/"):
            path.mkdir(parents=True, exist_ok=True)
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(str(content))


@pytest.fixture(params=sorted(FOLDER.glob("*.yaml")), ids=lambda path: path.stem)
def described(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """Load a machine's description, and fake its file systems accordingly."""
    found: dict[str, Any] = yaml.safe_load(request.param.read_text("utf-8"))

    def ask(path: str) -> FileSystem:
        use = found["disks"].get(path, "ENOENT")
        if isinstance(use, str):
            raise OSError(getattr(errno, use), os.strerror(getattr(errno, use)), path)
        return FileSystem(path, use, 100, use)

    monkeypatch.setattr(storage, "stat_filesystem", ask)
    return found


def measured(root: Path, described: dict[str, Any]) -> Machine:
    """Return the machine after two readings, ten seconds apart."""
    build(root, described["files"])
    with pytest.MonkeyPatch.context() as monkeypatch:
        redirect_psutil(monkeypatch, root)
        machine = Machine(root=root)
        machine.read(LATER - 10 * SECOND, NAMES)
        build(root, described["later"])
        machine.read(LATER, NAMES)
    return machine


def test_collectors_return_the_expected_values_for_each_sample_machine(
    described: dict[str, Any], tmp_path: Path
) -> None:
    machine = measured(tmp_path, described)
    values = {
        name: value for name, value in machine.values.items() if not name.startswith("storage_")
    }
    assert values == pytest.approx(described["values"])
    assert machine.missing == described.get("missing", {})


@pytest.mark.verify
@pytest.mark.parametrize(
    "odd", ["", "-1", "99999999999999999999999", "ÿ\0 : x", "a b c d e f g h i j k l\n" * 3]
)
def test_one_corrupt_file_affects_at_most_one_collector(
    described: dict[str, Any], tmp_path: Path, odd: str
) -> None:
    """A corrupt file must also never produce an impossible value."""
    whole = measured(tmp_path / "whole", described).values
    random = Random(len(odd))
    files = [
        name for name in {**described["files"], **described["later"]} if not name.endswith("/")
    ]
    for number, name in enumerate(random.sample(files, min(len(files), 5))):
        changed = {part: {**described[part]} for part in ("files", "later")}
        changed["files"][name] = changed["later"][name] = odd
        machine = measured(tmp_path / str(number), {**described, **changed})
        lost = {
            metric
            for metric in whole
            if metric not in machine.values and not metric.startswith("storage_")
        }
        together = [{metric.name for metric in kind.measures} for kind in collector_classes()]
        assert any(lost <= names for names in together), (name, lost)
        assert all(
            value >= 0 or metric == "temperature" for metric, value in machine.values.items()
        )
        assert all(
            value <= 100
            for metric, value in machine.values.items()
            if metric in ("cpu", "memory", "swap", "battery", "gpu")
        )
