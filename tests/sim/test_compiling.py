"""Compiling in place, with a stand-in for the translator and the compiler."""

import os
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from setuptools.errors import PlatformError

from priomon_sim import compiling


@pytest.fixture
def root(tmp_path, monkeypatch):
    """Return a checkout whose "compiler" writes each module's sources and flags into its file."""

    def cythonize(extensions, **_):
        return [SimpleNamespace(name=each.name, sources=["it.c"]) for each in extensions]

    def build(command):
        for extension in command.extensions:
            path = Path(command.build_lib, extension.name.replace(".", "/") + ".so")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(" ".join(extension.sources + extension.extra_compile_args))

    (tmp_path / "priomon_core").mkdir()
    for name in (
        "setup.py",
        "Python.h",
        *(f"priomon_core/{n}.pxd" for n in ("arrays", "node", "table")),
    ):
        (tmp_path / name).touch()
    monkeypatch.setitem(sys.modules, "Cython.Build", SimpleNamespace(cythonize=cythonize))
    monkeypatch.setattr(compiling.build_ext, "run", build)
    monkeypatch.setattr(compiling, "sysconfig", SimpleNamespace(get_path=lambda _: tmp_path))
    program = Path(sys.executable)  # its folder may have a space
    monkeypatch.setenv("PATH", str(program.parent), prepend=os.pathsep)
    monkeypatch.setenv("CC", f"{program.name} cc")  # a program that exists, with an argument
    return tmp_path


def test_modules_with_declarations_are_compiled_next_to_their_source(root):
    assert compiling.compile_in_place(root) == 2
    built = {path.stem: path.read_text().split()[:2] for path in root.rglob("*.so")}
    assert built == {"node": ["it.c", "-O1"], "table": ["it.c", "-O3"]}


def test_installed_package_records_each_compiled_module_once_for_pip(root, monkeypatch):
    (root / "setup.py").unlink()
    record = root / "RECORD"
    record.write_text("priomon_core/node.so,,\n")
    files = [SimpleNamespace(name=name, locate=lambda n=name: root / n) for name in ("a", "RECORD")]
    monkeypatch.setattr(compiling, "distribution", lambda _: SimpleNamespace(files=files))
    compiling.compile_in_place(root)
    assert record.read_text().split() == ["priomon_core/node.so,,", "priomon_core/table.so,,"]


def test_zig_stands_in_for_a_missing_compiler_and_other_gaps_are_explained(root, monkeypatch):
    monkeypatch.setenv("CC", "no-such-compiler")
    monkeypatch.setattr(compiling, "find_spec", lambda _: None)
    with pytest.raises(PlatformError, match="pip install ziglang"):
        compiling.compile_in_place(root)
    monkeypatch.setattr(compiling, "find_spec", lambda _: "found")
    compiling.compile_in_place(root)
    assert compiling.os.environ["CC"].endswith("-m ziglang cc")
    (root / "Python.h").unlink()
    with pytest.raises(PlatformError, match="python3-dev"):
        compiling.compile_in_place(root)
