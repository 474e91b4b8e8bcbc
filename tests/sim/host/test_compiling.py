"""Compiling in place, with the real compiler and a tiny package."""

import os
import shlex
import signal
import subprocess
import sys
from types import SimpleNamespace

import psutil
import pytest
from setuptools.errors import CompileError, PlatformError

from priomon_sim.host import compiling
from tests.support.waiting import until

SOURCES = {
    "__init__.py": "",
    "box.pxd": "cdef class Box:\n    cpdef long size(self)\n",
    "box.py": "class Box:\n    def size(self):\n        return 21\n",
    "twice.pxd": "from priomon_core.box cimport Box\ncpdef long twice(Box box)\n",
    "twice.py": "def twice(box):\n    return 2 * box.size()\n",
}
PROGRAM = """
from priomon_core import box, twice
print(twice.twice(box.Box()), twice.__file__.rpartition(".")[2])
"""
COMPILE_ON_ONE_CORE = """
import os, pathlib
from priomon_sim.cli import compile, main
os.cpu_count, os.sched_getaffinity = lambda: 64, lambda _: {0}
compile.ROOT = pathlib.Path.cwd()
main.main(["compile", "--quiet"])
"""


class Installation:
    """An installed package, and a compiler that logs its arguments."""

    def __init__(self, root):
        self.root, self.package, self.log = root, root / "priomon_core", root / "log"
        self.record = root / "priomon-1.dist-info/RECORD"
        self.package.mkdir()
        self.record.parent.mkdir()
        self.record.touch()
        for name, text in SOURCES.items():
            (self.package / name).write_text(text)
        self.compiler = root / "cc"
        self.before_each_compilation("")

    def before_each_compilation(self, command):
        self.compiler.write_text(f'#!/bin/sh\n{command}\necho "$@" >>log\nexec cc "$@" -O0\n')
        self.compiler.chmod(0o755)

    def compile(self):
        """Compile the package, and return the modules that the compiler saw."""
        self.log.write_text("")
        compiling.compile_in_place(self.root)
        return {name for name in ("box", "twice") if f"/{name}.c " in self.log.read_text()}

    def edit(self, name, old, new):
        file = self.package / name
        file.write_text(file.read_text().replace(old, new))

    def run(self):
        return subprocess.check_output([sys.executable, "-c", PROGRAM], cwd=self.root, text=True)


@pytest.fixture
def installation(tmp_path, monkeypatch):
    made = Installation(tmp_path)
    monkeypatch.setenv("CC", shlex.quote(str(made.compiler)))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return made


@pytest.mark.verify
def test_only_what_changed_is_compiled_and_loaded_files_stay_intact(installation):
    assert installation.compile() == {"box", "twice"}
    assert installation.run() == "42 so\n"
    assert installation.compile() == set()
    libraries = sorted(installation.package.glob("*.so"))
    assert installation.record.read_text().split() == [
        f"priomon_core/{library.name},," for library in libraries
    ]

    (library,) = installation.package.glob("box.*.so")
    before = library.read_bytes()
    with library.open("rb") as loaded:
        installation.edit("box.py", "21", "4")
        assert installation.compile() == {"box"}
        assert loaded.read() == before
    assert installation.run() == "8 so\n"

    installation.edit("box.pxd", "long", "int")
    assert installation.compile() == {"box", "twice"}

    (installation.package / "twice.pxd").unlink()
    assert installation.compile() == set()
    assert installation.run() == "8 py\n"


@pytest.mark.verify
@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("echo 'error: no luck' >&2; exit 1", "error: no luck"),
        ("echo >>priomon_core/box.py", "box was changed while it was compiled"),
    ],
)
def test_failed_build_says_why_and_installs_nothing(installation, capfd, command, message):
    installation.before_each_compilation(command)
    with pytest.raises(CompileError) as failure:
        installation.compile()
    assert message in f"{capfd.readouterr().err} {failure.value}"
    assert list(installation.package.glob("*.so")) == []
    assert list(installation.root.glob("cache/**/*box*.so")) == []


@pytest.mark.verify
def test_full_cache_does_not_fail_the_build(installation, monkeypatch):
    monkeypatch.setattr(
        compiling, "open_cache", lambda _, fallback: installation.root / "unwritable"
    )
    installation.compile()
    assert installation.run() == "42 so\n"


@pytest.mark.verify
def test_build_uses_only_its_cores_and_ctrl_c_prints_one_line(installation):
    installation.before_each_compilation("touch started; exec sleep 600")
    command = [sys.executable, "-P", "-c", COMPILE_ON_ONE_CORE]
    options = {"cwd": installation.root, "stderr": subprocess.PIPE, "process_group": 0}
    with psutil.Popen(command, **options) as build:
        try:
            until((installation.root / "started").exists)
            translators = [c for c in build.children() if "--multiprocessing-fork" in c.cmdline()]
        finally:
            os.killpg(build.pid, signal.SIGINT)
        assert build.stderr.read() == b"interrupted\n"
    assert len(translators) == 1


@pytest.mark.verify
def test_killed_build_leaves_no_translator(installation):
    os.mkfifo(pipe := installation.root / "pipe")
    installation.before_each_compilation(f"touch started; exec cat {pipe}")
    command = [sys.executable, "-P", "-c", COMPILE_ON_ONE_CORE]
    with psutil.Popen(command, cwd=installation.root, stderr=subprocess.PIPE) as build:
        try:
            until((installation.root / "started").exists)
        finally:
            build.kill()
        pipe.write_text("")  # the compiler finishes its file
        build.communicate(timeout=120)  # this ends when no process has the command's stderr


def test_cache_forgets_unused_modules_and_needs_no_home_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    cache = compiling.open_cache("compiled", tmp_path / "fallback")
    (cache / "old.so").touch()
    (cache / "new.so").touch()
    os.utime(cache / "old.so", (0, 0))
    assert list(compiling.open_cache("compiled", tmp_path / "fallback").iterdir()) == [
        cache / "new.so"
    ]
    monkeypatch.setenv("XDG_CACHE_HOME", os.devnull)
    assert compiling.open_cache("compiled", tmp_path / "fallback").samefile(tmp_path / "fallback")


def test_zig_stands_in_for_a_missing_compiler_and_other_gaps_are_explained(tmp_path, monkeypatch):
    paths = SimpleNamespace(get_path=lambda _: tmp_path, get_config_var=lambda _: "gcc")
    monkeypatch.setattr(compiling, "sysconfig", paths)
    with pytest.raises(PlatformError, match="python3-dev"):
        compiling.choose_compiler()
    (tmp_path / "Python.h").touch()
    monkeypatch.setenv("CC", "no-such-compiler")
    monkeypatch.setattr(compiling, "find_spec", lambda _: None)
    with pytest.raises(PlatformError, match="pip install ziglang"):
        compiling.choose_compiler()
    monkeypatch.setattr(compiling, "find_spec", lambda _: "found")
    compiling.choose_compiler()
    assert shlex.split(os.environ["CC"]) == [sys.executable, "-m", "ziglang", "cc"]
