"""Tests the failures of deploy/ssh/agent.sh. The testbed guide's journey starts real agents."""

import platform
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[2] / "deploy/ssh/agent.sh"
HOST = platform.node()


def run_script(home, *words):
    options = {"cwd": home, "capture_output": True, "text": True}
    return subprocess.run(["sh", "-s", *words], input=SCRIPT.read_text(), **options)


@pytest.mark.parametrize(
    ("program", "reason"), [("./missing", "./missing was not found"), ("./broken", "port in use")]
)
def test_failure_to_start_is_reported(tmp_path, program, reason):
    (tmp_path / "broken").write_text("#!/bin/sh\necho port in use >&2\nexit 1\n")
    (tmp_path / "broken").chmod(0o755)
    (tmp_path / f"agent-{HOST}.log").write_text("serving HTTP\n")  # from an earlier start
    done = run_script(tmp_path, "start", program)
    assert done.returncode == 1
    assert done.stderr.startswith(f"{HOST}: error: ") and reason in done.stderr


def test_other_program_with_the_stored_number_is_not_stopped(tmp_path):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        (tmp_path / f"agent-{HOST}.pid").write_text(str(other.pid))
        assert run_script(tmp_path, "stop").stdout == f"{HOST}: not running\n"
    assert other.returncode == 0
