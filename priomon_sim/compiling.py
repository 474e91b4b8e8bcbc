"""Compiles the modules of core and simulator that have a .pxd file with their types beside them.

The verb `compile` does so in place, `pip install` if PRIOMON_COMPILE is set. setup.py loads this
file by its path, so it imports nothing of PrioMon.

`pip install .` leaves the modules as plain Python, so one wheel fits all machines, and nobody waits
for a compiler, which takes several times as long as all the rest. An agent gains nothing. In two
clusters of ten, side by side for 90 s, each took 0.40 % of a core and 33 MiB as plain Python, and
0.39 % and 35 MiB compiled.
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
# Numpy needs these instructions too.
VECTOR_FLAGS = ["-O3", *(["-msse4.2"] if platform.machine() == "x86_64" else [])]


def extensions() -> list[Extension]:
    """The modules to compile, of the packages in this folder."""
    # Cells is C already.
    typed = (types for types in sorted(Path().glob("priomon_*/**/*.pxd")) if types.stem != "arrays")
    return [
        Extension(
            ".".join(types.with_suffix("").parts),
            [str(types.with_suffix(".py"))],
            extra_compile_args=[
                *(VECTOR_FLAGS if types.stem in VECTORISED_MODULES else ["-O1"]),
                "-g0",
                "-w",
            ],
        )
        for types in typed
    ]


class CompileCommand(build_ext):  # type: ignore[misc]
    """Translates the modules to C, and compiles them on all cores.

    Raises an error that says what the machine lacks.
    """

    def run(self) -> None:
        """Do it."""
        from Cython.Build import cythonize

        self.parallel = os.cpu_count()
        if not (Path(sysconfig.get_path("include")) / "Python.h").exists():
            raise PlatformError("Python.h is missing (Debian, Ubuntu: apt install python3-dev)")
        if not shutil.which(os.environ.get("CC", "cc")):
            if not find_spec("ziglang"):
                raise PlatformError(
                    "there is no C compiler (Debian, Ubuntu: apt install gcc; anywhere: "
                    "pip install ziglang)"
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
        written = cythonize(
            self.extensions,
            build_dir=folder,
            compiler_directives=directives,
            nthreads=self.parallel,
            quiet=True,
        )  # type: ignore[no-untyped-call]
        sources = {extension.name: extension.sources for extension in written}
        for extension in self.extensions:
            extension.sources = sources[extension.name]
        super().run()


def compile_in_place(root: Path) -> int:
    """Compile the packages in the folder `root`; returns how many modules that were.

    Nothing changes there before all is compiled. An upgrade has to remove what was built for the
    release before it, so the files are added to the list of those that were installed.
    """
    with TemporaryDirectory() as scratch, chdir(root):
        command = CompileCommand(Distribution({"ext_modules": extensions()}))
        command.build_lib, command.build_temp = f"{scratch}/lib", f"{scratch}/temp"
        command.ensure_finalized()
        command.run()
        built = sorted(
            path.relative_to(command.build_lib)
            for path in Path(command.build_lib).rglob("priomon_*/**/*.*")
        )
        for path in built:
            shutil.copy(Path(command.build_lib, path), path)
        if not Path("setup.py").exists():
            record = next(
                Path(file.locate())
                for file in distribution("priomon").files or ()
                if file.name == "RECORD"
            )
            known = record.read_text("utf-8")
            record.write_text(
                known + "".join(f"{path},,\n" for path in built if f"{path}," not in known), "utf-8"
            )
    return len(built)
