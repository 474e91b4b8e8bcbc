"""Settings and fixtures for all tests."""

import gc
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any

import pytest

try:
    from hypothesis import settings

    from tests.support.agent_process import NO_INSPECTION
except ModuleNotFoundError as error:
    raise SystemExit(
        f"The tests need {error.name}, which is not installed. "
        "Run `make test`, or `pip install --editable '.[test]'`."
    ) from None

pytest_plugins = ["pytester", "tests.support.no_skips"]

# No agent that inherits this environment inspects the test machine. A test of the health collectors
# uses `FakeHost` or `start_inspecting_agent`, which inspect a directory instead.
os.environ.update(NO_INSPECTION)

# No deadline, so that slow machines pass. No randomness, so that results are reproducible.
settings.register_profile("priomon", deadline=None, derandomize=True)
settings.load_profile("priomon")

# Exclude imported modules from garbage collection, which would take a quarter of the test time.
gc.disable()


def pytest_collection_finish() -> None:
    gc.freeze()
    gc.enable()


# `make test &` and nohup start us with signals ignored, and the programs that tests start would
# inherit that: a test's SIGINT would do nothing. A handler, even an empty one, is not inherited.
for number in (signal.SIGINT, signal.SIGHUP):
    if signal.getsignal(number) is signal.SIG_IGN:
        signal.signal(number, lambda *_: None)


@pytest.fixture(scope="module")
def empty_pictures() -> Iterator[None]:
    """Write empty files instead of plots. This is ten times faster where plots do not matter."""
    from matplotlib.figure import Figure
    from matplotlib.layout_engine import ConstrainedLayoutEngine

    def write(figure: Figure, file: Path | IO[bytes], **options: Any) -> None:
        if isinstance(file, Path):
            file.write_text("<svg/>")
        else:
            file.write(b"<svg/>")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Figure, "savefig", write)
        patch.setattr(ConstrainedLayoutEngine, "execute", lambda engine, figure: None)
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
