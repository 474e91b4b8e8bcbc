"""Tests the rotation of a redirected log, in a process that is started as launchd would."""

import os
import subprocess
import sys

import pytest

from priomon_node.platform.log_file import LOG_FILE_VARIABLE

PROGRAM = """
import logging
from priomon_node.platform import log_file

log_file.MAX_LOG_BYTES = 100
logging.basicConfig(format="%(message)s")
log_file.rotate_output()
for number in range(25):
    logging.warning("line %04d", number)
print("the end")
"""


@pytest.mark.skipif(sys.platform == "win32", reason="Windows cannot rename an open file")
def test_log_keeps_the_latest_lines_in_two_files(tmp_path):
    file = tmp_path / "priomon.log"
    with file.open("ab") as output:
        environment = os.environ | {LOG_FILE_VARIABLE: str(file)}
        command = [sys.executable, "-c", PROGRAM]
        subprocess.run(command, stdout=output, stderr=output, env=environment, check=True)
    lines = [f"line {number:04}" for number in range(25)]
    contents = {each.name: each.read_text().splitlines() for each in tmp_path.glob("priomon.*")}
    assert contents == {"priomon.log.1": lines[10:20], "priomon.log": [*lines[20:], "the end"]}
