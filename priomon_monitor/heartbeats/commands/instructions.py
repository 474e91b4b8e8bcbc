"""Writes the instructions that `heartbeat add` prints: how to make a job ping."""

from __future__ import annotations

import re
import shlex
import shutil
import stat
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import urlsplit

from priomon_node.platform import IS_WINDOWS
from priomon_node.settings.values import is_loopback

CURL = "curl -fsS -m 10 --retry 5 -o /dev/null"


def describe_setup(
    url: str,
    path: str,
    fallbacks: Sequence[str],
    cron: str | None,
    ca_file: Path | None,
    job: str = "",
) -> list[str]:
    """Return the instructions for the ping URL `url`, which ends in `path`.

    The commands use that URL rather than the heartbeat's name, so they work for any user. `job` is
    the command of the user's crontab line, if known.
    """
    program = _find_program()
    options = [word for agent in fallbacks for word in ("--fallback", agent)]
    curl = CURL
    if ca_file is not None:
        options += ["--ca-file", str(ca_file.absolute())]
        curl += f" --cacert {_join([str(ca_file.absolute())])}"
    runner = _join([*program, "heartbeat", "run", url, *options, "--"])
    if cron is None or IS_WINDOWS:
        lines = ["Start the job with", f"  {runner} {_wrap_job('')}"]
    else:
        # For cron, a % without a backslash ends the command, and begins its input.
        command, *input_parts = re.split(r"(?<!\\)(%)", job, maxsplit=1)
        escaped = runner.replace("%", "\\%")
        line = f"{cron}  {escaped} {_wrap_job(command)}{''.join(input_parts)}"
        lines = ["Put this line in the job's crontab:", f"  {line}"]

    urls = [url, *(agent + path for agent in fallbacks[:1])]
    if IS_WINDOWS:
        requests = " || ".join(f"{curl} {_join([each])}" for each in urls)
        # Without the parentheses, a failed job would report success to the second agent.
        lines += ["or let it request the URL when it has succeeded:", f"  COMMAND && ({requests})"]
    else:
        requests = " || ".join(f"{curl} {_join([each])}/$code" for each in urls)
        lines.append("or let it send its exit code to the URL:")
        lines.append(f"  {_wrap_job('')}; code=$?; {requests}")
    lines.append("The URL may also end in /start or /fail. Every agent accepts this path.")
    if is_loopback(urlsplit(url).hostname or ""):
        lines.append("This URL is for loopback. Other machines need a private address, or HTTPS.")
    if _is_private(Path(program[0])):
        lines.append(f"Other users cannot run {program[0]}, so their jobs must use curl.")
    return lines


def _wrap_job(command: str) -> str:
    """Return a shell that runs a whole job, or a placeholder, and fails if any part of it does."""
    if IS_WINDOWS:
        return 'cmd /c "COMMAND"'
    shell = "bash" if shutil.which("bash") else "sh"  # as on Alpine and BSD, whose sh has pipefail
    return f"{shell} -o pipefail -c " + (shlex.quote(command) if command else "'COMMAND'")


def _find_program() -> list[str]:
    """Return the command that starts PrioMon whatever PATH is. That of cron is very short."""
    script = Path(sys.argv[0]).absolute()
    if script.stem == "priomon" and script.is_file():
        return [str(script)]
    return [sys.executable, "-m", "priomon"]


def _is_private(program: Path) -> bool:
    """Return whether a program is in a folder that other users cannot enter."""
    folders = {*program.parents, *program.resolve().parents}
    return not IS_WINDOWS and any(not folder.stat().st_mode & stat.S_IXOTH for folder in folders)


def _join(words: Sequence[str]) -> str:
    return subprocess.list2cmdline(words) if IS_WINDOWS else shlex.join(words)
