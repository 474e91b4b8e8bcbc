"""Compare the store's two bulk paths with the same work done by sqlite-utils, in processor time.

python benchmarks/simulator/store_paths.py
"""

import time
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from priomon_results.store import Store
from priomon_sim.cli.benchmarks import HEADER

ROWS = [
    (float(t), node, t * 1000, t, t * 1000, 1000, 0.5) for t in range(20) for node in range(1000)
]


def print_time_per_row(name: str, work: Callable[[], object]) -> None:
    """Print the processor time that `work` takes for each row."""
    started = time.process_time()
    work()
    print(f"{name}: {(time.process_time() - started) / len(ROWS) * 1e6:.1f} µs per row")


if __name__ == "__main__":
    with TemporaryDirectory() as folder, Store(Path(folder, "bench.db")) as store:
        first, second = store.begin(HEADER), store.begin(HEADER)
        columns = ["run", *store.columns("node_sample")]
        records = (dict(zip(columns, (second.run, *row), strict=True)) for row in ROWS)
        print_time_per_row("write, cursor", lambda: (first.add("node_sample", ROWS), first.flush()))
        with store.transaction():
            print_time_per_row(
                "write, sqlite-utils", lambda: store.db.table("node_sample").insert_all(records)
            )
        print_time_per_row("read into arrays, cursor", lambda: store.rows(first.run, "node_sample"))
        print_time_per_row(
            "read into dicts, sqlite-utils",
            lambda: store.select("node_sample", "run = ?", first.run),
        )
