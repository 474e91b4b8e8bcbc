"""Tests for `KernelFile`, which stays open between readings."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from priomon_node import measure
from priomon_node.measure import KernelFile


def test_file_is_opened_once_and_read_completely_each_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(measure, "READ_CHUNK_BYTES", 4)
    (tmp_path / "stat").write_text("cpu  1 2 3")
    source = KernelFile(tmp_path / "stat")
    assert source.read() == "cpu  1 2 3"
    monkeypatch.setattr(measure.os, "open", None)
    (tmp_path / "stat").write_text("cpu  4")
    assert source.read() == "cpu  4"


def test_file_is_reopened_after_a_read_error(tmp_path: Path) -> None:
    (tmp_path / "stat").write_text("cpu  1")
    source = KernelFile(tmp_path / "stat")
    source.read()
    assert source._descriptor is not None
    # Reads now fail, as they do after lxcfs restarts.
    broken = os.open(tmp_path, os.O_RDONLY)
    os.dup2(broken, source._descriptor)
    os.close(broken)
    assert source.read() == "cpu  1"


def test_missing_file_is_tried_again(tmp_path: Path) -> None:
    source = KernelFile(tmp_path / "stat")
    with pytest.raises(FileNotFoundError):
        source.read()
    (tmp_path / "stat").write_text("cpu  1")
    assert source.read() == "cpu  1"
