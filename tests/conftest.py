"""Settings and fixtures for all tests."""

import gc
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

try:
    from hypothesis import settings

    from tests.support.agent_process import NO_INSPECTION
except ModuleNotFoundError as error:
    raise SystemExit(
        f"The tests need {error.name}, which is not installed. "
        "Run `make test`, or `pip install --editable '.[test]'`."
    ) from None

pytest_plugins = [
    "pytester",
    "tests.support.bytecode",
    "tests.support.quick",
    "tests.support.skips",
]

# No agent that inherits this environment inspects the test machine. A test of the health collectors
# uses `FakeHost` or `start_inspecting_agent`, which inspect a directory instead.
os.environ.update(NO_INSPECTION)

# Otherwise, each process that imports numpy starts a busy thread for every core.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

# No deadline, so that slow machines pass. No randomness, so that results are reproducible.
settings.register_profile("priomon", deadline=None, derandomize=True)
settings.load_profile("priomon")

# Exclude imported modules from garbage collection, which would take a quarter of the test time.
gc.disable()


def pytest_collection_finish() -> None:
    gc.freeze()
    gc.enable()
    gc.unfreeze = lambda: None  # an agent that runs in this process calls it when it stops


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers() -> int:
    from priomon_sim.host.resources import usable_cores

    return int(os.environ.get("PYTEST_XDIST_AUTO_NUM_WORKERS") or usable_cores())


# `make test &` and nohup start us with signals ignored, and the programs that tests start would
# inherit that: a test's SIGINT would do nothing. A handler, even an empty one, is not inherited.
for number in (signal.SIGINT, signal.SIGHUP):
    if signal.getsignal(number) is signal.SIG_IGN:
        signal.signal(number, lambda *_: None)


@pytest.fixture(scope="module")
def empty_pictures() -> Iterator[None]:
    """Write empty PNG and PDF files, which saves most of the time where plots do not matter."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            "priomon_results.plots.render._save_with_matplotlib",
            lambda _, path, *__, **___: path.touch(),
        )
        yield


@pytest.fixture(scope="session")
def screenshots(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the folder for screenshots: $SCREENSHOTS if it is set, or a temporary one."""
    folder = (
        Path(os.environ["SCREENSHOTS"])
        if "SCREENSHOTS" in os.environ
        else tmp_path_factory.mktemp("screenshots")
    )
    folder.mkdir(parents=True, exist_ok=True)
    return folder


@pytest.fixture
def visitor(screenshots: Path) -> Iterator[Any]:
    """Yield a headless browser."""
    from tests.support.browser import (
        visiting,  # needs selenium, which only the tests with a browser do
    )

    with visiting(screenshots) as visitor:
        yield visitor


@pytest.fixture(scope="session")
def kernel_network() -> None:
    """Skip the test if this machine cannot build a kernel network."""
    script = "from priomon_lab.kernel.namespaces import *; leave_host_network()"
    result = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    if "KernelError" in result.stderr:
        pytest.skip(result.stderr.splitlines()[-1])


@pytest.fixture
def last_source(tmp_path: Path) -> Path:
    """Return a folder with the source code of the previous release."""
    from tests.released.make import last_release, unpack

    commit, source = last_release()["commit"], tmp_path / "last release"
    try:
        unpack(commit, source)
    except (OSError, subprocess.CalledProcessError):
        pytest.skip(
            f"the last release is commit {commit[:7]}, which git does not have here; try: "
            "git fetch --unshallow"
        )
    return source
