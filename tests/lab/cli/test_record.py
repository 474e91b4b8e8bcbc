"""Tests the `record` command: arguments, exit codes, messages and signals."""

import gzip
import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from priomon_lab.cli.main import main
from tests.support.waiting import WAIT_SECONDS

RECORD = [sys.executable, "-m", "priomon_lab", "record"]


def run(*arguments: str) -> Result:
    return CliRunner().invoke(main, arguments)


def test_record_writes_a_file_and_reports_the_row_count(tmp_path: Path) -> None:
    path = tmp_path / "out.csv"
    result = run("record", "--every", "0.01", "--seconds", "0.03", "--json", str(path))
    assert result.exit_code == 0
    report = json.loads(result.stdout)
    assert set(report) == {"rows", "seconds", "skipped", "file"}
    assert report["file"] == str(path)
    assert report["rows"] + report["skipped"] == 3
    assert len(path.read_text().splitlines()) == 1 + report["rows"]
    assert f"{report['rows']} rows" in result.stderr


def test_dash_as_output_path_writes_only_csv_to_stdout() -> None:
    result = subprocess.run(
        [*RECORD, "--every", "0.01", "--seconds", "0.02", "-"],
        capture_output=True,
        text=True,
        check=True,
    )
    header, *rows = result.stdout.splitlines()
    assert header == "time_s,cpu_percent,memory_percent,network_bytes_per_second,storage_percent"
    assert rows
    assert all(len(row.split(",")) == 5 for row in rows)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ([], "Missing argument 'FILE'"),
        (["--every", "0", "--seconds", "0.01", "x.csv"], "0 is not in the range"),
        (["--every", "nan", "--seconds", "0.01", "x.csv"], "nan is not a valid duration"),
        (["--seconds", "inf", "x.csv"], "inf is not a valid duration"),
        (["--seconds", "soon", "x.csv"], "'soon' is not a valid float"),
        (["--every", "5", "--seconds", "4", "x.csv"], "is shorter than"),
        (["--every", "0.01", "--seconds", "0.01", "--json", "-"], "write the rows to a file"),
    ],
)
def test_bad_arguments_are_usage_errors(
    arguments: list[str], message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    result = run("record", *arguments)
    assert result.exit_code == 2
    assert message in result.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("absent/out.csv", "create the directory first"),
        (".", "choose another name"),
        ("old.csv", "--force"),
    ],
)
def test_unusable_path_fails_with_one_line(tmp_path: Path, name: str, message: str) -> None:
    (tmp_path / "old.csv").touch()
    result = run("record", "--seconds", "1", str(tmp_path / name))
    assert result.exit_code == 1
    assert message in result.stderr
    assert len(result.stderr.splitlines()) == 1


@pytest.mark.parametrize("signal_number", [signal.SIGINT, signal.SIGTERM])
def test_signal_stops_the_recording_and_keeps_its_rows(
    tmp_path: Path, signal_number: signal.Signals
) -> None:
    path = tmp_path / "out.csv.gz"
    with subprocess.Popen(
        [*RECORD, "--every", "0.01", "--seconds", "3600", str(path)],
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        assert process.stderr is not None
        # The signal handlers are installed before this line is printed.
        assert process.stderr.readline().startswith("recording")
        process.send_signal(signal_number)
        _, stderr = process.communicate(timeout=WAIT_SECONDS)
    assert process.returncode == 0
    row_count = len(gzip.decompress(path.read_bytes()).splitlines()) - 1
    assert stderr.startswith(f"{row_count} rows over")


def test_recording_restores_the_signal_handlers(tmp_path: Path) -> None:
    before = signal.getsignal(signal.SIGINT), signal.getsignal(signal.SIGTERM)
    run("record", "--every", "0.01", "--seconds", "0.01", str(tmp_path / "out.csv"))
    assert (signal.getsignal(signal.SIGINT), signal.getsignal(signal.SIGTERM)) == before
