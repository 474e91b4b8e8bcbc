"""Writes files that hold tokens or keys."""

from __future__ import annotations

from pathlib import Path


def write_secret(
    folder: Path, content: str | bytes, name: str = "token", mode: int = 0o600
) -> Path:
    path = folder / name
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    path.chmod(mode)
    return path
