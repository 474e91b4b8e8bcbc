"""Runs benchmarks/failures/detection.py, which release 0.2.0 documented under this path."""

import runpy
from pathlib import Path

if __name__ == "__main__":
    runpy.run_path(
        str(Path(__file__).parents[1] / "benchmarks/failures/detection.py"), run_name="__main__"
    )
