"""Installs and removes the systemd service for `priomon up --service`.

The unit is generated from the template priomon.service, with this program's path in place of the
template's /opt path. The service runs as its own user, which cannot enter folders such as /root,
where pipx and `uv tool` install programs. The unit therefore mounts a temporary file system over
such a folder, and bind-mounts only this program into it.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from importlib import import_module
from pathlib import Path

import click

import priomon_core
import priomon_node
from priomon_core.errors import PriomonError
from priomon_node.features import MONITOR, installed_features
from priomon_node.platform import IS_MACOS, IS_WINDOWS
from priomon_node.platform.processes import is_root
from priomon_node.settings.agent import find_exposed_channels
from priomon_node.settings.channels import read_channels
from priomon_node.settings.default_paths import find_agent_paths
from priomon_node.settings.values import read_file
from priomon_node.state.directory import replace_file

UNIT_FILE = Path("/etc/systemd/system/priomon.service")
UNIT_TEMPLATE = Path(priomon_node.__file__).with_name("priomon.service")
# The parts of the template that `render_unit` replaces or extends.
TEMPLATE_COMMAND = "/opt/priomon/bin/python -m priomon up"
TEMPLATE_KEY_FILE = "/etc/priomon/cluster.key"
TEMPLATE_SETTINGS_FILE = "/etc/priomon/agent.yaml"
TEMPLATE_HOME_LINE = "BindReadOnlyPaths=-/home\n"

IMPORT_ROOT = Path(priomon_node.__file__).parents[1]
OTHERS_MAY_ENTER = 0o001
OTHERS_MAY_READ = 0o005
SUDO_PATH = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
SHOW_LOG_COMMAND = ["journalctl", "--unit", UNIT_FILE.name, "--lines", "5", "--output", "cat"]

START_SECONDS = 0.0  # systemd waits until the agent is ready
LOG_COMMAND = f"journalctl -fu {UNIT_FILE.stem}"
STOP_COMMAND = f"sudo systemctl stop {UNIT_FILE.stem}"
RESTART_COMMAND = f"sudo systemctl restart {UNIT_FILE.stem}"


def command_line(*arguments: str, root: bool = False) -> str:
    """Return a `priomon` command line for the user to type.

    With `root`, the command starts with sudo unless the user is already root, and uses the
    program's full path if that is not on sudo's PATH. On macOS and Windows, the service belongs to
    the user, so `root` is ignored.
    """
    if not root or is_root() or IS_MACOS or IS_WINDOWS:
        program = ["priomon"]
    elif str(Path(sys.argv[0]).parent) in SUDO_PATH:
        program = ["sudo", "priomon"]
    elif sys.argv[0].endswith("__main__.py"):
        program = ["sudo", sys.executable, "-m", "priomon"]
    else:
        program = ["sudo", sys.argv[0]]
    return shlex.join([*program, *arguments])


def systemctl(*arguments: str) -> bool:
    """Run systemctl, and return whether it succeeded."""
    return subprocess.run(["systemctl", *arguments], check=False).returncode == 0


def start_unit(file: Path) -> bool:
    """Load, enable and restart a unit, and return whether it has started."""
    steps = [["daemon-reload"], ["enable", "--quiet", file.name], ["restart", file.name]]
    return all(systemctl(*step) for step in steps)


def has_systemd() -> bool:
    """Return whether systemd manages this machine. In most containers it does not."""
    return Path("/run/systemd/system").is_dir()


def is_service_installed() -> bool:
    return UNIT_FILE.exists()


def is_service_active() -> bool:
    return is_service_installed() and systemctl("--quiet", "is-active", UNIT_FILE.name)


def require_service_support() -> None:
    """Exit with an error if this process cannot install or remove the service."""
    if not has_systemd():
        raise click.ClickException(
            "a service needs systemd, which does not run on this machine; "
            f"have this machine's service manager run `{command_line('up')}`"
        )
    if not is_root():
        retry = command_line(*sys.argv[1:], root=True)
        raise click.ClickException(f"only root can change services: {retry}")


def is_temporary_installation() -> bool:
    """Return whether this program runs from a cache, as with uvx and `pipx run`."""
    return bool({".cache", "Caches"} & set(Path(sys.prefix).parts))


def require_permanent_installation() -> None:
    """Exit with an error if this program runs from a cache, which may be deleted."""
    if is_temporary_installation():
        raise click.ClickException(
            "uvx and `pipx run` install programs only temporarily; "
            "in a clone of PrioMon: uv tool install ./deploy/agent"
        )


def require_key_file(key_file: Path | None) -> Path:
    """Return the key file's absolute path. Exit with an error if a variable holds the keys."""
    if key_file is None:
        raise click.ClickException(
            "the service reads its key from a file; unset PRIOMON_KEY and PRIOMON_KEYS"
        )
    return key_file.absolute()


def install_service(
    key_file: Path | None, arguments: list[str], channels: Sequence[str] = ()
) -> None:
    """Install, enable and start the service, and wait until it is ready.

    `arguments` are passed to `up`. Notification `channels` may contain passwords, so they go into
    an environment file that only root can read.
    """
    key_file = require_key_file(key_file)
    folder = find_agent_paths(os.environ).config
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(0o755)  # the service's user reads everything here except the secrets
    if channels:
        save_channels(folder / "environment", channels)
    cache_bytecode()
    UNIT_FILE.write_text(render_unit(key_file, arguments), "utf-8")
    if not start_unit(UNIT_FILE):
        log = subprocess.run(SHOW_LOG_COMMAND, capture_output=True, text=True, check=False).stdout
        raise click.ClickException(f"the service failed to start. Its log ends with:\n{log}")


def stop_service() -> None:
    systemctl("stop", UNIT_FILE.name)


def remove_service() -> None:
    """Stop and disable the service, and delete its unit."""
    systemctl("disable", "--quiet", "--now", UNIT_FILE.name)
    UNIT_FILE.unlink()
    systemctl("daemon-reload")


def cache_bytecode() -> None:
    """Import all of the agent's modules, so that Python writes their bytecode to disk.

    uv installs no bytecode, and the service cannot write it. Compiling at every start would cost
    the service over 3 MB for as long as it runs.
    """
    from pkgutil import walk_packages  # a running agent imports this module, but never needs this

    monitor = [import_module(MONITOR)] if installed_features() else []
    for package in (priomon_core, priomon_node, *monitor):
        for module in walk_packages(package.__path__, f"{package.__name__}."):
            # An entry point may need the monitor, and `_cython` exists only for compiled code.
            if "._" not in module.name:
                import_module(module.name)


def save_channels(file: Path, channels: Sequence[str]) -> None:
    """Set PRIOMON_NOTIFY in an environment file (see systemd.exec(5)), keeping its other lines."""
    value = re.sub(r'([\\"$`])', r"\\\1", ",".join(channels))
    lines = file.read_text("utf-8").splitlines() if file.exists() else []
    lines = [line for line in lines if not line.startswith("PRIOMON_NOTIFY=")]
    lines.append(f'PRIOMON_NOTIFY="{value}"')
    replace_file(file, "".join(f"{line}\n" for line in lines))


def service_arguments(file: Path | None, flags: Mapping[str, object]) -> Iterator[str]:
    """Yield the `up` options for the unit file, except for the key file and the channels."""
    if file is not None:
        yield f"--config={file.absolute()}"
    for name, value in flags.items():
        if value is None or name in ("key_file", "notify"):
            continue
        flag = name.replace("_", "-")
        if isinstance(value, bool):
            yield f"--{flag}" if value else f"--no-{flag}"
        elif isinstance(value, tuple):
            yield from (f"--{flag}={item}" for item in value)
        else:
            yield f"--{flag}={value}"


def read_service_arguments() -> list[str]:
    """Return the `up` options of the installed unit, including its key file."""
    try:
        lines = UNIT_FILE.read_text("utf-8").replace("%%", "%").replace("$$", "$")
        commands = {
            name: shlex.split(value)
            for name, _, value in (line.partition("=") for line in lines.splitlines())
            if name in ("ExecStart", "ExecStartPre")
        }
        options = commands["ExecStart"][commands["ExecStart"].index("up") + 1 :]
        key_file = commands["ExecStartPre"][-1]
    except (OSError, ValueError, LookupError):  # there is no unit, or it was written by hand
        return []
    if key_file != TEMPLATE_KEY_FILE:
        options.append(f"--key-file={key_file}")
    return options


def render_unit(key_file: Path, arguments: list[str]) -> str:
    """Return the text of a unit that runs this installation of PrioMon."""
    command = " ".join(
        [python_command(), *map(quote_argument, ["-m", "priomon", "up", *arguments])]
    )
    directives = "".join(f"{line}\n" for line in _access_directives())

    unit = UNIT_TEMPLATE.read_text("utf-8")
    unit = unit.replace(TEMPLATE_SETTINGS_FILE, quote_argument(_find_settings_file(arguments)))
    unit = unit.replace(TEMPLATE_COMMAND, command)
    unit = unit.replace(TEMPLATE_KEY_FILE, quote_argument(str(key_file)))
    return unit.replace(TEMPLATE_HOME_LINE, TEMPLATE_HOME_LINE + directives)


def _find_settings_file(arguments: Sequence[str]) -> str:
    named = (each.removeprefix("--config=") for each in arguments if each.startswith("--config="))
    return next(named, TEMPLATE_SETTINGS_FILE)


def protect_settings() -> None:
    """Make the settings file private if the agent would refuse it. The Debian package calls it."""
    file = Path(_find_settings_file(read_service_arguments()))
    with suppress(PriomonError):  # there is no such file, or the agent will report its mistake
        notify = read_file(file).get("notify")
        if notify and find_exposed_channels(file, read_channels(notify)):
            file.chmod(0o600)
            click.echo(f"{file} has a channel's secret, so only its owner can read it now")
            if UNIT_FILE.exists():
                _add_settings_copy(file)


def _add_settings_copy(file: Path) -> None:
    """Add the lines that give the service a copy of `file`. The unit's other text is the user's."""
    unit = UNIT_FILE.read_bytes()
    if _find_copy_lines("agent.yaml", unit):
        return
    key_copy = _find_copy_lines("cluster.key", unit)  # it hands all copies to the service's user
    if not key_copy:
        click.echo(f"{UNIT_FILE} was written by hand; check that its user can read that file")
        return
    lines = _find_copy_lines("agent.yaml", UNIT_TEMPLATE.read_bytes())
    added = lines.replace(TEMPLATE_SETTINGS_FILE.encode(), os.fsencode(quote_argument(str(file))))
    UNIT_FILE.write_bytes(unit.replace(key_copy, added + key_copy, 1))
    systemctl("daemon-reload")


def _find_copy_lines(name: str, unit: bytes) -> bytes:
    """Return the first commands that copy a private file for the service, with their comment."""
    match = re.search(rf"(?m)^(#.*\n)*(Exec.*RUNTIME_DIRECTORY/{name}.*\n)+".encode(), unit)
    return match[0] if match else b""


def python_command() -> str:
    """Return the start of a unit's command line that runs this Python."""
    if set(sys.executable) & set("'\"\\"):  # systemd rejects these characters in a program's path
        return f"/usr/bin/env {quote_argument(sys.executable)}"
    return quote_argument(sys.executable)


def quote(word: str) -> str:
    """Quote a word for a unit file. See "Quoting" in systemd.syntax(7)."""
    escaped = word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%")
    return f'"{escaped}"' if escaped != word or " " in word or "'" in word else word


def quote_argument(word: str) -> str:
    """Quote a word for a command line in a unit file, where `$` is special too."""
    return quote(word).replace("$", "$$")


def _access_directives() -> list[str]:
    """Return the directives that let the service's user find and read this program."""
    directives = []
    folders = [Path(sys.prefix), Path(sys.base_prefix)]
    if not IMPORT_ROOT.is_relative_to(sys.prefix):
        directives.append("Environment=" + quote(f"PYTHONPATH={IMPORT_ROOT}"))
        folders.append(IMPORT_ROOT)
    for folder in folders:
        if folder.stat().st_mode & OTHERS_MAY_READ != OTHERS_MAY_READ:
            raise click.ClickException(
                f"only its owner can read {folder}; install this program elsewhere, such as in /opt"
            )
        for parent in reversed(folder.parents):
            if not parent.stat().st_mode & OTHERS_MAY_ENTER:
                directives.append("TemporaryFileSystem=" + quote(f"{parent}:ro"))
                directives.append("BindReadOnlyPaths=" + quote(str(folder)))
                break
    return list(dict.fromkeys(directives))
