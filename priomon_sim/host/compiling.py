"""Compiles the modules of the core and the simulator that have a .pxd file, using Cython.

The `compile` command does this in place, and `pip install` does it if PRIOMON_COMPILE is set.
setup.py loads this file by its path, so it must not import anything from PrioMon.

Each compiled module is kept in the user's cache folder, under a hash of everything that went into
it. A module is therefore compiled once, for all clones and installations.

By default, `pip install .` installs plain Python. One wheel then fits all machines, and the install
is several times faster. Agents gain nothing from compilation: in two clusters of ten that ran side
by side for 90 s, an agent used 0.40% of a core and 33 MiB as plain Python, and 0.39% and 35 MiB
compiled.
"""

import os
import platform
import shlex
import shutil
import signal
import sys
import sysconfig
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, ProcessPoolExecutor, ThreadPoolExecutor, as_completed
from contextlib import ExitStack, chdir, contextmanager, suppress
from copy import copy
from hashlib import sha256
from importlib.metadata import version
from importlib.util import find_spec
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event
from uuid import uuid4
lazy import fcntl

from setuptools import Distribution, Extension
from setuptools.command.build_ext import build_ext
from setuptools.errors import CompileError, PlatformError
lazy from Cython.Build import cythonize
lazy from Cython.Build.Dependencies import DependencyTree
lazy from Cython.Compiler.Main import Context
lazy from Cython.Utils import clear_function_caches

PACKAGES = ("priomon_core", "priomon_sim")
SHARED_MODULE = "priomon_core._cython"  # has the helpers that Cython would copy into every module
CYTHON_OPTIONS = {
    "shared_utility_qualified_name": SHARED_MODULE,
    "shared_utility_features_disabled": ["MemoryView"],
    "compiler_directives": {
        "language_level": 3,
        "annotation_typing": False,
        "optimize.unpack_method_calls": False,
        "binding": False,
        "auto_pickle": False,
        "emit_code_comments": False,
    },
}
COMMON_FLAGS = [
    "-g0",
    *(["-fno-plt"] if sys.platform == "linux" else []),  # Clang warns about it on macOS
    "-ffp-contract=off",  # a fused multiply-add would round differently from plain Python
    "-fno-sanitize=undefined",  # Zig turns this sanitizer on together with -Og
    "-Wno-all",  # Python asks for -Wall, whose analyses are slow
    "-Wno-sign-compare",
    # GCC 14 and Clang reject these, so older compilers must not let them pass.
    "-Werror=implicit-function-declaration",
    "-Werror=implicit-int",
    "-Werror=incompatible-pointer-types",
    "-Werror=int-conversion",
]
VECTORISED_MODULES = ("table", "update_log")  # only these modules gain from more than -O1
# SSE 4.2 is safe to assume, because numpy requires it too.
VECTOR_FLAGS = ["-O3", "-msse4.2"] if platform.machine() == "x86_64" else ["-O3"]
# A run spends little time in these modules, so they are built for a short compile time.
COLD_MODULES = (
    *("partners", "reconnect", "swim", "phi"),
    *("data_budget", "intervals", "metered", "relays", "sites", "throttled", "rumor"),
    *("generations", "publications"),
)
COLD_FLAGS = ["-Og", "-fno-inline"]
CACHE_DAYS = 30  # a cached module is deleted when no build has used it for this long
# A translator starts with this text, because it cannot import a file that setup.py has loaded.
START_TRANSLATOR = """
import gc, multiprocessing, os, threading
gc.set_threshold(200_000)  # Cython's syntax trees are large and hold little garbage
parent = multiprocessing.parent_process()  # which may be killed
threading.Thread(target=lambda: (parent.join(), os._exit(0)), daemon=True).start()
"""

Progress = Callable[[int, int], None]  # takes the numbers of finished modules and of all modules


def extensions() -> list[Extension]:
    """Return the modules to compile, from the packages in the current directory."""
    modules = [Extension(SHARED_MODULE, [], extra_compile_args=["-O1", *COMMON_FLAGS])]
    for pxd in _find_files("*.pxd"):
        if pxd.stem == "arrays":  # its .pxd has inline C; its .py is only a fallback
            continue
        flags = ["-O1"]
        if pxd.stem in VECTORISED_MODULES:
            flags = VECTOR_FLAGS
        elif pxd.stem in COLD_MODULES:
            flags = COLD_FLAGS
        name = ".".join(pxd.with_suffix("").parts)
        sources = [str(pxd.with_suffix(".py"))]
        modules.append(Extension(name, sources, extra_compile_args=[*flags, *COMMON_FLAGS]))
    return modules


def choose_compiler() -> None:
    """Set CC to a compiler that exists. Raises `PlatformError` if nothing can be compiled here."""
    if not (Path(sysconfig.get_path("include")) / "Python.h").exists():
        raise PlatformError("Python.h is missing (Debian, Ubuntu: apt install python3-dev)")
    chosen = os.environ.get("CC")  # may have several words, such as "ccache gcc"
    usual = [sysconfig.get_config_var("CC"), "cc", "gcc", "clang"]
    for compiler in [chosen] if chosen else usual:
        if compiler and shutil.which(shlex.split(compiler)[0]):
            os.environ["CC"] = compiler
            return
    if not find_spec("ziglang"):
        raise PlatformError(
            "there is no C compiler "
            "(Debian, Ubuntu: apt install gcc; anywhere: pip install ziglang)"
        )
    os.environ["CC"] = shlex.join([sys.executable, "-m", "ziglang", "cc"])


class CompileCommand(build_ext):  # type: ignore[misc]
    """A setuptools command that takes modules from the cache, or compiles them in parallel."""

    progress: Progress | None = None
    jobs = 1

    def run(self) -> None:
        """Compile the modules. Raises `PlatformError` if the compiler or Python.h is missing."""
        choose_compiler()
        self.force = True  # hashes decide what is built, instead of file times
        super().run()

    def build_extensions(self) -> None:
        """Put all modules into the build folder, and stop at the first that does not compile."""
        self._cache = open_cache("compiled", fallback=Path(self.build_temp))
        self._inputs = _find_inputs(self.extensions)
        self._stopping = Event()
        # Cython holds the GIL, so each thread hands the translation to a process.
        translators = ProcessPoolExecutor(
            self.jobs, get_context("spawn"), exec, (START_TRANSLATOR, {})
        )
        with translators, ThreadPoolExecutor(self.jobs) as threads:
            tasks = [threads.submit(self._provide, each, translators) for each in self.extensions]
            try:
                for finished, task in enumerate(as_completed(tasks), 1):
                    task.result()
                    if self.progress:
                        self.progress(finished, len(tasks))
            finally:
                self._stopping.set()
                threads.shutdown(cancel_futures=True)

    def _provide(self, module: Extension, translators: Executor) -> None:
        """Put one module into the build folder."""
        key = self._hash(module)
        cached = self._cache / f"{module.name}-{key}.so"
        built = Path(self.get_ext_fullpath(module.name))
        built.parent.mkdir(parents=True, exist_ok=True)
        with locked(cached.with_suffix(".lock")):  # another process may be compiling it
            if cached.exists():
                cached.touch()
                shutil.copy(cached, built)
                return
            with TemporaryDirectory() as folder:
                source = Extension(module.name, module.sources or [f"{folder}/_cython.c"])
                options = CYTHON_OPTIONS | {"build_dir": folder, "quiet": True}
                with _interrupts_masked():
                    (translated,) = translators.submit(cythonize, [source], **options).result()
                if self._stopping.is_set():
                    return
                in_c = copy(module)
                in_c.sources = translated.sources
                self.build_extension(in_c)
            if self._hash(module) != key:
                raise CompileError(f"{module.name} was changed while it was compiled; try again")
            with suppress(OSError):  # the cache is full
                _replace(built, cached)

    def _hash(self, module: Extension) -> str:
        """Return a hash of everything that determines a compiled module."""
        system = sys.version, sysconfig.get_config_var("SOABI"), platform.libc_ver()
        tools = version("cython"), self.compiler.compiler_so, self.compiler.linker_so
        files = sorted(path.read_bytes() for path in self._inputs[module.name])
        inputs = system, tools, CYTHON_OPTIONS, module.extra_compile_args, files
        return sha256(repr(inputs).encode()).hexdigest()[:32]


def compile_in_place(root: Path, progress: Progress | None = None, jobs: int = 1) -> int:
    """Compile the packages in the directory `root`, and return the number of modules.

    `root` is not modified until all modules have compiled.
    """
    started = time.time()
    with TemporaryDirectory() as scratch, chdir(root):
        command = CompileCommand(Distribution({"ext_modules": extensions()}))
        command.build_lib = f"{scratch}/lib"
        command.build_temp = f"{scratch}/temp"
        command.progress = progress
        command.jobs = jobs
        command.ensure_finalized()
        command.run()
        output = Path(command.build_lib)
        built = sorted(path.relative_to(output) for path in output.rglob("priomon_*/**/*.*"))
        _add_to_record(built)
        for path in built:
            # A source file that was edited during the build must count as newer.
            os.utime(output / path, (started, started))
            _replace(output / path, path)
        _remove_orphans()
    return len(built)


def _find_files(pattern: str) -> list[Path]:
    return sorted(file for package in PACKAGES for file in Path(package).rglob(pattern))


def _find_inputs(modules: list[Extension]) -> dict[str, list[Path]]:
    """Return each module's source and all .pxd files that it depends on."""
    clear_function_caches()  # type: ignore[no-untyped-call]
    tree = DependencyTree(Context(["."], {}), quiet=True)  # type: ignore[no-untyped-call]
    return {
        module.name: [
            Path(file)
            for source in module.sources
            for file in tree.all_dependencies(source)  # type: ignore[no-untyped-call]
        ]
        for module in modules
    }


def open_cache(name: str, fallback: Path) -> Path:
    """Return a folder of the user's cache without its old files, or else `fallback`."""
    try:
        folder = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
        folder /= f"priomon/{name}"
        folder.mkdir(parents=True, exist_ok=True)
        os.utime(folder)
    except OSError, RuntimeError:  # the user has no home folder, or a read-only one
        fallback.mkdir(parents=True, exist_ok=True)
        return fallback
    for file in folder.iterdir():
        with suppress(OSError):  # another process has removed it
            if file.stat().st_mtime < time.time() - CACHE_DAYS * 86_400:
                file.unlink()
    return folder


@contextmanager
def locked(path: Path) -> Iterator[None]:
    """Wait for a lock on a file, and hold it. The lock also ends if the process dies."""
    with ExitStack() as stack:
        with suppress(OSError):  # without locks or free space, work may be done twice
            fcntl.flock(stack.enter_context(path.open("w")), fcntl.LOCK_EX)
        yield


@contextmanager
def _interrupts_masked() -> Iterator[None]:
    """Keep Ctrl-C from the processes that this thread starts, which would print tracebacks."""
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)


def _replace(source: Path, target: Path) -> None:
    """Copy a file atomically. Overwriting a library would crash the programs that use it."""
    partial = target.with_suffix(f".{uuid4().hex}.partial")
    try:
        shutil.copy2(source, partial)
        partial.replace(target)
    finally:
        partial.unlink(missing_ok=True)


def _remove_orphans() -> None:
    """Delete compiled modules whose .pxd file is gone, because they would hide their source."""
    for library in _find_files("[!_]*.so"):
        if not library.with_name(library.name.partition(".")[0] + ".pxd").exists():
            library.unlink(missing_ok=True)


def _add_to_record(paths: list[Path]) -> None:
    """Add files to an installed package's RECORD, so that pip removes them when it upgrades."""
    for record in Path().glob("priomon-*.dist-info/RECORD"):
        text = record.read_text("utf-8")
        with record.open("a", encoding="utf-8") as file:
            file.writelines(f"{path},,\n" for path in paths if f"{path}," not in text)
