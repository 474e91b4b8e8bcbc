"""Journeys do what a user does, with public commands, the shipped files and default settings."""

import os
import shutil
import sys
from pathlib import Path

import pytest

from tests.journeys.small_scenarios import write_small_scenarios


@pytest.fixture(scope="session")
def small_scenarios(tmp_path_factory):
    folder = tmp_path_factory.mktemp("small") / "scenarios"
    write_small_scenarios(folder)
    return folder


@pytest.fixture
def empty_folder(tmp_path, monkeypatch):
    """Change into an empty folder, and activate the virtual environment."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    return tmp_path


@pytest.fixture
def clone(empty_folder, small_scenarios):
    """Change into a folder whose `scenarios` are the shipped ones at a small size."""
    shutil.copytree(small_scenarios, "scenarios")
    return empty_folder
