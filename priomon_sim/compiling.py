"""Compiles the modules of the core and the simulator that have a .pxd file, using Cython.

The `compile` command does this in place, and `pip install` does it if PRIOMON_COMPILE is set.
setup.py loads this file by its path, so it must not import anything from PrioMon.

By default, `pip install .` installs plain Python. One wheel then fits all machines, and the install
is several times faster. Agents gain nothing from compilation: in two clusters of ten that ran side
by side for 90 s, an agent used 0.40% of a core and 33 MiB as plain Python, and 0.39% and 35 MiB
compiled.
"""

from __future__ import annotations

import os
import platform
import shutil
import sys
import sysconfig
from contextlib import chdir
from importlib.metadata import distribution
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

from setuptools import Distribution, Extension
from setuptools.command.build_ext import build_ext
from setuptools.errors import PlatformError

VECTORISED_MODULES = ("table", "update_log")  # only these modules gain from more than -O1
# SSE 4.2 is safe to assume, because numpy requires it too.
VECTOR_FLAGS = ["-O3", "-msse4.2"] if platform.machine() == "x86_64" else ["-O3"]


def extensions() -> list[Extension]:
    """Return the modules to compile, from the packages in the current directory."""
    modules = []
    for pxd in sorted(Path().glob("priomon_*/**/*.pxd")):
        if pxd.stem == "arrays":  # its .pxd has inline C; its .py is only a fallback
            continue
        name = ".".join(pxd.with_suffix("").parts)
        flags = VECTOR_FLAGS if pxd.stem in VECTORISED_MODULES else ["-O1"]
        sources = [str(pxd.with_suffix(".py"))]
        modules.append(Extension(name, sources, extra_compile_args=[*flags, "-g0", "-w"]))
    return modules


class CompileCommand(build_ext):  # type: ignore[misc]
    """A setuptools command that translates the modules to C and compiles them on all cores."""

    def run(self) -> None:
        """Compile the modules. Raises `PlatformError` if the compiler or Python.h is missing."""
        from Cython.Build import cythonize

        self.parallel = os.cpu_count()
        if not (Path(sysconfig.get_path("include")) / "Python.h").exists():
            raise PlatformError("Python.h is missing (Debian, Ubuntu: apt install python3-dev)")
        compiler = os.environ.get("CC") or "cc"  # may have several words, such as "ccache gcc"
        if not shutil.which(compiler) and not shutil.which(compiler.split()[0]):
            if not find_spec("ziglang"):
                raise PlatformError(
                    "there is no C compiler "
                    "(Debian, Ubuntu: apt install gcc; anywhere: pip install ziglang)"
                )
            os.environ["CC"] = f"{sys.executable} -m ziglang cc"
        directives = {
            "language_level": 3,
            "annotation_typing": False,
            "optimize.unpack_method_calls": False,
            "binding": False,
            "auto_pickle": False,
        }
        folder = f"{self.build_temp}/c"
        translated = cythonize(
            self.extensions,
            build_dir=folder,
            compiler_directives=directives,
            nthreads=self.parallel,
            quiet=True,
        )  # type: ignore[no-untyped-call]
        sources = {extension.name: extension.sources for extension in translated}
        for extension in self.extensions:
            extension.sources = sources[extension.name]
        super().run()


def compile_in_place(root: Path) -> int:
    """Compile the packages in the directory `root`, and return the number of modules.

    `root` is not modified until all modules have compiled.
    """
    with TemporaryDirectory() as scratch, chdir(root):
        command = CompileCommand(Distribution({"ext_modules": extensions()}))
        command.build_lib = f"{scratch}/lib"
        command.build_temp = f"{scratch}/temp"
        command.ensure_finalized()
        command.run()
        output = Path(command.build_lib)
        built = sorted(path.relative_to(output) for path in output.rglob("priomon_*/**/*.*"))
        for path in built:
            shutil.copy(output / path, path)
        if not Path("setup.py").exists():  # an installed package rather than a source checkout
            _add_to_record(built)
    return len(built)


def _add_to_record(paths: list[Path]) -> None:
    """Add files to the package's RECORD, so that pip removes them when it upgrades the package."""
    installed = distribution("priomon").files or ()
    record = next(Path(file.locate()) for file in installed if file.name == "RECORD")
    text = record.read_text("utf-8")
    additions = "".join(f"{path},,\n" for path in paths if f"{path}," not in text)
    record.write_text(text + additions, "utf-8")
