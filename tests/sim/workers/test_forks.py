"""The process of a run does not outlive its sweep, and treats files as a fresh process would."""

import csv
import gzip
import os
import subprocess
import sys
import tempfile
from importlib import import_module

import pytest

from priomon_sim.workers.forks import Fork
from priomon_sim.workers.open_files import OutputError
from tests.support.waiting import WAIT_SECONDS

SWEEP = f"""
import os, signal, time
from priomon_sim.workers.forks import Fork

def work(sweep):
    os.kill(sweep, signal.SIGKILL)
    time.sleep({WAIT_SECONDS})
    os.write(2, b"the run went on")
    os._exit(0)

Fork(lambda: work(os.getppid())).wait()
"""


def test_busy_child_exits_when_its_parent_is_killed():
    # The child inherits the pipes, so this waits for both processes.
    result = subprocess.run([sys.executable, "-c", SWEEP], capture_output=True, text=True)
    assert (result.returncode, result.stderr) == (-9, "")


@pytest.mark.parametrize("has_thread", [False, True])
def test_parent_adopts_a_library_unless_it_starts_a_thread(user_folder, monkeypatch, has_thread):
    start = "from threading import *; Thread(target=Event().wait, daemon=True).start()"
    user_folder.write("site-packages/library.py", start if has_thread else "")
    monkeypatch.syspath_prepend("site-packages")
    assert Fork(lambda: import_module("library").__name__).wait() == "library"
    assert (sys.modules.pop("library", None) is None) == has_thread


def test_each_line_of_an_inherited_file_is_written_once(tmp_path):
    with (tmp_path / "log").open("w") as file:
        rows = csv.writer(file)
        rows.writerow(["header"])
        for _ in range(2):
            Fork(lambda: rows.writerow(["row"])).wait()
    assert (tmp_path / "log").read_text().split() == ["header", "row", "row"]


def test_child_finalizes_its_own_objects_and_none_of_its_parent(tmp_path):
    class Node:
        def __init__(self):
            self.cycle, self.log = self, gzip.open(tmp_path / "log.gz", "wt")  # noqa: SIM115

        def __del__(self):
            self.log.write("last")

    with tempfile.NamedTemporaryFile(dir=tmp_path) as inherited:
        Fork(lambda: Node().log.write("first ")).wait()
        assert (tmp_path / inherited.name).exists()
    assert gzip.decompress((tmp_path / "log.gz").read_bytes()) == b"first last"


def test_compressed_file_that_a_child_leaves_open_is_complete(tmp_path):
    kept = []

    def log():
        kept.append(gzip.open(tmp_path / "log.gz", "wt"))  # noqa: SIM115
        kept[0].write("row")

    Fork(log).wait()
    assert gzip.decompress((tmp_path / "log.gz").read_bytes()) == b"row"


def test_each_child_reads_on_from_the_position_of_its_parent(tmp_path):
    (tmp_path / "rows").write_text("header\n" + "row\n" * 10_000)
    with (tmp_path / "rows").open() as file:
        file.readline()
        texts = [Fork(file.read).wait(), Fork(file.read).wait(), file.read()]
    assert [text.count("row") for text in texts] == [10_000] * 3


@pytest.mark.linux
def test_full_disk_is_reported(tmp_path):
    def write():
        os.dup2(os.open("/dev/full", os.O_WRONLY), file.fileno())
        file.write("row")

    with (tmp_path / "log").open("w") as file, pytest.raises(OutputError, match="log: No space"):
        Fork(write).wait()


def test_spooled_file_stays_in_memory_so_each_child_has_its_own(tmp_path):
    with (tmp_path / "log").open("w"), tempfile.SpooledTemporaryFile() as file:
        file.write(b"rows")
        file.seek(0)
        assert [Fork(file.read).wait() for _ in range(2)] == [b"rows"] * 2


def test_pipe_whose_reader_has_ended_does_not_fail_the_run():
    left_open = []

    def write():
        reader, writer = os.pipe()
        os.close(reader)
        left_open.append(os.fdopen(writer, "w"))
        return left_open[0].write("quit")

    assert Fork(write).wait() == 4
