"""Keeps the output of failed runs. It is not gossiped, and may contain secrets."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from typing import Any

from priomon_node.state.directory import SavedFile, Stored, unchanged

MAX_OUTPUT_BYTES = 4096
MAX_OUTPUTS = 250  # on one agent
TERMINAL_ESCAPE = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]")

Outputs = Mapping[str, tuple[str, str]]  # the heartbeat's ID and the text, by output ID


def _parse_outputs(content: Any) -> Outputs:
    return {key: (str(job), str(text)) for key, (job, text) in content["outputs"].items()}


OUTPUT_FILE = Stored("job-output.json", _parse_outputs, (unchanged,))


def clean_output(data: bytes) -> str:
    """Return the end of a job's output as printable lines."""
    text = TERMINAL_ESCAPE.sub("", data[-MAX_OUTPUT_BYTES:].decode(errors="replace"))
    lines = (filter(str.isprintable, line.expandtabs()) for line in text.splitlines())
    return "\n".join(map("".join, lines)).rstrip().lstrip("\n")


class OutputStore:
    """The output that this agent has received or fetched."""

    def __init__(self) -> None:
        self._outputs: dict[str, tuple[str, str]] = {}  # the oldest first
        self.saved_file = SavedFile(OUTPUT_FILE, lambda: {"outputs": dict(self._outputs)})

    def __len__(self) -> int:
        return len(self._outputs)

    def restore(self, saved: Outputs | None) -> None:
        """Load the content of the state file."""
        self._outputs.update(saved or {})

    def get(self, output_id: str) -> str | None:
        """Return an output, or None if this agent does not have it."""
        entry = self._outputs.get(output_id)
        return None if entry is None else entry[1]

    def add(self, job: str, output_id: str, text: str) -> None:
        """Keep an output. If there are too many, drop the oldest of the job that has the most."""
        self._outputs[output_id] = job, text
        if len(self._outputs) > MAX_OUTPUTS:
            jobs = {key: owner for key, (owner, _) in self._outputs.items()}
            counts = Counter(jobs.values())
            del self._outputs[max(jobs, key=lambda key: counts[jobs[key]])]

    def retain(self, jobs: Mapping[str, str]) -> None:
        """Drop all output but that in `jobs`, which has the ID of each one's heartbeat."""
        outputs = self._outputs.items()
        self._outputs = {key: (jobs[key], text) for key, (_, text) in outputs if key in jobs}
