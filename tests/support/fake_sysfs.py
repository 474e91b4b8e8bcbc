"""The type of the `machine` fixture, which writes a fake /proc and /sys."""

from collections.abc import Callable, Mapping
from pathlib import Path

WriteFiles = Callable[[Mapping[str, object]], Path]
