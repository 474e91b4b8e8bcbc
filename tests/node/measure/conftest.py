"""Fixtures for the tests of collectors."""

from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.support.fake_sysfs import WriteFiles, redirect_psutil


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WriteFiles:
    """Return a function that writes files into a fake root directory and returns that directory."""
    redirect_psutil(monkeypatch, tmp_path)

    def put(files: Mapping[str, object]) -> Path:
        for name, content in files.items():
            path = tmp_path / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f"{content}\n")
        return tmp_path

    return put
