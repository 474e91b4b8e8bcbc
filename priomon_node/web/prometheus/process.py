"""The `process_*` series, which Prometheus's client libraries also export."""

from __future__ import annotations

import time
from collections.abc import Iterator

from priomon_node.platform.processes import count_open_files, open_file_limit, process_memory
from priomon_node.web.prometheus.text_format import Family, counter, gauge

START_TIME = time.time()  # the agent imports this module while it starts


def process_families() -> Iterator[Family]:
    """Yield the standard process metrics, with the client libraries' help texts."""
    virtual_bytes, resident_bytes = process_memory()
    yield counter(
        "process_cpu_seconds_total",
        "Total user and system CPU time spent in seconds.",
        [({}, time.process_time())],
    )
    for name, help_text, value in (
        ("resident_memory_bytes", "Resident memory size in bytes.", resident_bytes),
        ("virtual_memory_bytes", "Virtual memory size in bytes.", virtual_bytes),
        ("open_fds", "Number of open file descriptors.", count_open_files()),
        ("max_fds", "Maximum number of open file descriptors.", open_file_limit()),
        (
            "start_time_seconds",
            "Start time of the process since unix epoch in seconds.",
            START_TIME,
        ),
    ):
        if value is not None:
            yield gauge(f"process_{name}", help_text, [({}, value)])
