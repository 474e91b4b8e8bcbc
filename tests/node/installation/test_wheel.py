"""The wheel that an installation makes of itself. tests/deploy installs it with real tools."""

import os
import shutil
from io import BytesIO
from zipfile import ZipFile

import pytest

from priomon_core import ROOT
from priomon_node.installation.wheel import DIST_INFO, WheelError, build_wheel

OWN = ["priomon_node/__init__.py", "priomon_node/priomon.service", "priomon_node/run.py"]
FOREIGN = [
    "priomon_node/.run.py",
    "priomon_node/__pycache__/run.cpython-311.pyc",
    "priomon_node/agent.yaml",
    "priomon_node/cluster.key",
    "priomon_node/run.cpython-311-x86_64-linux-gnu.so",
    "priomon_node/scratch/notes.py",
    "tests/__init__.py",
]


def write(root, names):
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(name)


@pytest.fixture
def checkout(tmp_path):
    write(tmp_path / "checkout", [*OWN, "LICENSE"])
    shutil.copy(ROOT / "setup.cfg", tmp_path / "checkout")
    return tmp_path / "checkout"


def test_wheel_depends_only_on_the_content_of_the_packages_own_files(checkout):
    wheel = build_wheel(checkout)
    assert [name for name in ZipFile(BytesIO(wheel)).namelist() if DIST_INFO not in name] == OWN
    write(checkout, FOREIGN)
    (checkout / OWN[0]).chmod(0o700)
    os.utime(checkout / OWN[0], (1e9, 1e9))
    assert build_wheel(checkout) == wheel
    (checkout / OWN[0]).write_text("changed")
    assert build_wheel(checkout) != wheel


def test_installed_and_compiled_wheel_reproduces_itself(checkout, tmp_path, monkeypatch):
    wheel, installed = build_wheel(checkout), tmp_path / "site-packages"
    ZipFile(BytesIO(wheel)).extractall(installed)
    added = [
        "../bin/priomon",
        "bin/priomon",
        *(name for name in FOREIGN if name.endswith((".so", ".pyc"))),
    ]
    write(installed, FOREIGN + added)
    with (installed / DIST_INFO / "RECORD").open("a") as record:
        record.writelines(f"{name},,\n" for name in added)
    monkeypatch.syspath_prepend(installed)
    assert build_wheel(installed) == wheel


def test_only_the_whole_wheel_has_the_simulator(checkout):
    wheel = build_wheel(checkout)
    write(checkout, ["priomon_sim/__init__.py"])
    assert build_wheel(checkout) == wheel
    whole = ZipFile(BytesIO(build_wheel(checkout, is_whole=True)))
    assert "priomon_sim/__init__.py" in whole.namelist()


def test_missing_file_is_named(checkout):
    (checkout / "LICENSE").unlink()
    with pytest.raises(WheelError, match="LICENSE"):
        build_wheel(checkout)
