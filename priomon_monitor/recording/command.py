"""Runs `priomon export --scenario`: starts a recording, waits for it, and writes the folder."""

from __future__ import annotations

import math
import shlex
import sys
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from tempfile import TemporaryFile
from urllib.parse import quote

import click

from priomon_core.errors import PriomonError
from priomon_core.helpers.formatting import format_duration, format_exact_duration, format_quantity
from priomon_core.shared.status import DECODE_ERRORS
from priomon_monitor.recording import MAX_SECONDS, MIN_SECONDS
from priomon_monitor.recording.result import Recording, decode_recording
from priomon_monitor.recording.scenario import FILES, SCENARIO_FILE, RecordedCluster, ScenarioExport
from priomon_node.cli.common import print_result, print_warnings
from priomon_node.client.http_client import Client, ClientError
from priomon_node.platform.signals import interrupt_on_termination

TIMEOUT_SECONDS = 60.0
START_SECONDS = 2  # by then, every machine has started to record
PARALLEL_REQUESTS = 8
FETCH_ATTEMPTS = 2
PROGRESS_LINE_SECONDS = 60  # between two lines of progress, if there is no terminal for a bar


def export_scenario(agent: Client, folder: Path, seconds: float, as_json: bool) -> None:
    """Record the cluster for `seconds`, or until Ctrl-C, and write its scenario to `folder`."""
    if not MIN_SECONDS <= seconds <= MAX_SECONDS:
        limits = " to ".join(map(format_exact_duration, (MIN_SECONDS, MAX_SECONDS)))
        raise click.UsageError(f"--for: expected {limits}, found {format_exact_duration(seconds)}")
    _check_folder(folder)
    with interrupt_on_termination(), closing(Session(agent, seconds)) as session:
        try:
            session.wait()
            cluster = session.collect()
        except (KeyboardInterrupt, OSError):  # printing fails once the terminal has closed
            with suppress(OSError):
                click.echo("\nInterrupted. Writing what has been recorded.", err=True)
            cluster = session.collect()
        export = ScenarioExport(cluster)
        _write_files(folder, export.format_files(folder.resolve().name))

    print_warnings(note for note in export.notes if note not in session.printed)
    path = str(folder / SCENARIO_FILE)
    traffic = format_quantity(export.gossip_bytes_per_second, "B/s")
    machine = "a machine without a data budget" if cluster.budgets else "a machine"
    text = (
        f"Recorded {export.describe()}. On average, {machine} sent {traffic} of gossip.\n"
        f"Wrote {path}. Simulate it with:\n\n    priomon sim {shlex.quote(path)}"
    )
    result = {
        "scenario": path,
        "recorded": list(cluster.recordings),
        "missing": session.missing,
        "sites": export.sites,
        "seconds": export.seconds,
        "gossip_bytes_per_second": export.gossip_bytes_per_second,
        "notes": export.notes,
    }
    print_result(as_json, result, text)


class Session:
    """A recording in progress. Creating it asks the machines to start."""

    def __init__(self, agent: Client, seconds: float) -> None:
        self._agent = agent
        self._seconds = seconds
        body = {"seconds": seconds}
        self._plan = agent.request("POST", "/v1/recordings", "id", body, TIMEOUT_SECONDS)
        self._started_at = time.monotonic()
        self._path = f"/v1/recordings/{self._plan['id']}"
        self.missing: dict[str, str] = dict(self._plan["skipped"])
        """The reason why each machine has no recording, as of the latest attempt to fetch it."""
        self.printed: list[str] = []
        """The warnings that the user has already seen."""

    def wait(self) -> None:
        """Name the machines that do not record, and show progress until the others are done."""
        duration = format_exact_duration(self._seconds)
        click.echo(f"Recording for {duration}. Press Ctrl-C to finish early.", err=True)
        time.sleep(START_SECONDS)
        if not self._fetch_all():
            return
        self.printed = list(self._describe_missing())
        print_warnings(self.printed)
        _show_progress(until=self._started_at + self._seconds + START_SECONDS)

    def collect(self) -> RecordedCluster:
        """Fetch the recordings. Raises `click.ClickException` if there is none."""
        recordings = {}
        for name, recording in self._fetch_all().items():
            if len(recording.samples) > 1:
                recordings[name] = recording
            else:
                self.missing[name] = "it took fewer than two samples; record for longer"
        notes = list(self._describe_missing())
        if not recordings:
            raise click.ClickException("\n".join(["there is nothing to export", *notes]))
        return RecordedCluster(self._plan["running"], self._plan["budgets"], recordings, notes)

    def close(self) -> None:
        """Let the machines discard their recordings, which would otherwise expire."""
        with suppress(ClientError):
            self._agent.request("DELETE", self._path, "id")

    def _fetch_all(self) -> dict[str, Recording]:
        """Return the recordings that can be fetched, and update `missing`."""
        names = self._plan["machines"]
        recordings = {}
        with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
            results = pool.map(self._fetch, names)
            for name, result in zip(names, results, strict=True):
                if isinstance(result, str):
                    self.missing[name] = result
                else:
                    self.missing.pop(name, None)
                    recordings[name] = result
        return recordings

    def _fetch(self, name: str, attempts: int = FETCH_ATTEMPTS) -> Recording | str:
        """Return a machine's recording, or the reason why there is none."""
        path = f"{self._path}/{quote(name, safe='')}"
        try:
            with closing(self._agent.clone()) as agent:
                response = agent.request("GET", path, "recording", timeout=TIMEOUT_SECONDS)
            return decode_recording(response["recording"])
        except PriomonError as error:
            return self._fetch(name, attempts - 1) if attempts > 1 else str(error)
        except DECODE_ERRORS:
            return "its answer was not understood"

    def _describe_missing(self) -> Iterator[str]:
        for name, reason in sorted(self.missing.items()):
            yield f"{name} is not recorded: {reason}"


def _show_progress(until: float) -> None:
    """Wait for a time of the monotonic clock."""
    if sys.stderr.isatty():
        steps = range(math.ceil(until - time.monotonic()))
        with click.progressbar(steps, file=sys.stderr) as bar:
            for _ in bar:
                time.sleep(1)
    while (remaining := until - time.monotonic()) > 0:
        click.echo(f"{format_duration(remaining)} left", err=True)
        time.sleep(min(math.ceil(remaining), PROGRESS_LINE_SECONDS))


def _check_folder(folder: Path) -> None:
    """Fail before the recording if its files could not be written, or would replace others."""
    try:
        for name in FILES:
            if (folder / name).exists():
                problem = (
                    f"{folder / name} already exists; choose another folder, or delete this one"
                )
                raise click.ClickException(problem)
        nearest = next(each for each in (folder, *folder.parents) if each.exists())
        TemporaryFile(dir=nearest).close()
    except OSError as error:
        raise click.ClickException(f"cannot write to {folder}: {error.strerror}") from None


def _write_files(folder: Path, files: Mapping[str, str]) -> None:
    """Write all of the files, or none."""
    created = []
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            with (folder / name).open("xb") as file:
                created.append(folder / name)
                file.write(text.encode())
    except OSError as error:
        for path in created:
            path.unlink(missing_ok=True)
        raise click.ClickException(f"cannot write to {folder}: {error.strerror}") from None
