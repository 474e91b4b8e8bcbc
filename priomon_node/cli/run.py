"""The verb `run`, the flags that it shares with all verbs that read the settings of an agent, and
the verbs that show settings and keys.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import signal
import sys
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import fields
from functools import cache
from ipaddress import ip_address
from pathlib import Path
from socket import AF_INET
from typing import TYPE_CHECKING, Any, TypeVar

import click

from priomon_core.errors import PriomonError
from priomon_node.cli import examples
from priomon_node.cli.saved_options import load_options, options_file
from priomon_node.default_paths import AgentPaths, find_agent_paths
from priomon_node.network.keys import VARIABLES, Key, Keyring, write_key
from priomon_node.settings import deprecated
from priomon_node.settings.agent import FILE_ONLY, REPEATABLE, AgentSettings, load, to_json_value
from priomon_node.settings.values import (
    GOSSIP_PORT,
    HTTP_PORT,
    SettingsError,
    collect_warnings,
    parse_bool,
)

if TYPE_CHECKING:
    from priomon_node.run import Extension, Program

Result = TypeVar("Result")
SettingFlags = dict[str, object]  # the options of a verb that are settings

# Seconds after which the system ends the process. After a lack of memory, or with a thread that
# hangs, the interpreter may never do so.
EXIT_TIMEOUT_SECONDS = 10


@cache
def warn(text: str) -> None:
    """Tell whoever typed a verb, once."""
    click.echo(f"Warning: {text}", err=True)


def load_or_exit(read: Callable[[], Result], tell: Callable[[str], object] = warn) -> Result:
    """What `read` returns; `tell` gets the warnings.

    Mistakes in settings end the program with exit code 2.
    """
    try:
        return collect_warnings(read, tell)
    except SettingsError as error:
        raise click.UsageError(f"the settings cannot be used:\n{error}") from None


@cache
def setting_options(*shown: str) -> list[click.Option]:
    """`--config` and one option per setting, for every verb that reads the settings; values arrive
    as text, or None.

    Help has all of them, or only those that are `shown`.
    """
    config = click.Option(
        ["-c", "--config", "file"],
        type=click.Path(path_type=Path, dir_okay=False, exists=True),
        envvar="PRIOMON_CONFIG",
        help="YAML file with settings; also PRIOMON_CONFIG.",
    )
    options = [
        config,
        *(
            _option(each.name, each.metadata)
            for each in fields(AgentSettings)
            if each.name not in FILE_ONLY
        ),
    ]
    for option in options:
        option.hidden = bool(shown) and option.name not in shown
    return [
        *options,
        *(
            click.Option([f"--{name.replace('_', '-')}", name], hidden=True)
            for name in deprecated.SETTINGS
        ),
    ]


def hide_from_process_list(*secrets: str) -> None:
    """Write stars over words of this process's command line, which `ps` shows to all users, as
    mysql does with passwords.
    """
    with suppress(OSError, ValueError):  # no Linux
        # `arg_start` in proc(5).
        begins = int(Path("/proc/self/stat").read_text().rpartition(")")[2].split()[45])
        line = Path("/proc/self/cmdline").read_bytes()
        with Path("/proc/self/mem").open("r+b", buffering=0) as memory:
            for secret in filter(None, map(os.fsencode, secrets)):
                for found in re.finditer(rb"(?<=[\0=])" + re.escape(secret) + rb"(?=\0)", line):
                    memory.seek(begins + found.start())
                    memory.write(b"*" * len(secret))


def _conceal(_: click.Context, __: click.Parameter, channels: tuple[str, ...]) -> tuple[str, ...]:
    hide_from_process_list(*channels)
    return channels


def _option(name: str, documented: Mapping[str, Any]) -> click.Option:
    flag = name.replace("_", "-")
    reason = f"{documented['reason']}  [default: {documented['default']}]"
    if documented["read"] is parse_bool:
        return click.Option([f"--{flag}/--no-{flag}", name], default=None, help=reason)
    unit, hide = (documented["unit"] or "text").upper(), _conceal if name == "notify" else None
    return click.Option(
        [f"--{flag}", name], multiple=name in REPEATABLE, metavar=unit, help=reason, callback=hide
    )


def settings_loader(file: Path | None, given: SettingFlags) -> Callable[[], AgentSettings]:
    """Reads the settings of this machine's agent, with the defaults of `up`."""
    return lambda: load_up_settings(file, given)[0]


def load_up_settings(
    file: Path | None, given: SettingFlags
) -> tuple[AgentSettings, dict[str, str]]:
    """The settings of this machine's agent, with the defaults of `up`, and where each was written;
    see `load`.
    """
    place = find_agent_paths(os.environ)
    usual = place.settings_file if place.settings_file.is_file() else None
    saved = {} if given.get("state_dir") else load_options(place)
    settings, origins = load(given, os.environ, file or usual, up_defaults(place, given) | saved)
    for name in saved:
        if origins[name] == "default":
            origins[name] = str(options_file(place))
    return settings, origins


def up_defaults(place: AgentPaths, given: SettingFlags) -> dict[str, str]:
    """What `up` assumes where nothing is set.

    A machine with a public address serves its page to itself only, because a password would travel
    the internet in clear text.
    """
    found = {
        "bind": f"0.0.0.0:{GOSSIP_PORT}",
        "http": f"{'127.0.0.1' if _is_public() else '0.0.0.0'}:{HTTP_PORT}",
        "state_dir": str(place.state),
        "log_format": "brief" if sys.stderr.isatty() else "text",
        **place.read_joined_cluster(),
    }
    if not (
        given["key_file"] or any(os.environ.get(name) for name in ("PRIOMON_KEY_FILE", *VARIABLES))
    ):
        found["key_file"] = str(place.key_file)
    return found


def _is_public() -> bool:
    try:
        return any(ip_address(host).is_global for host in _own_hosts())
    except OSError:  # only where the kernel does not tell: it takes 1 MB
        import psutil

        hosts = [
            address.address
            for addresses in psutil.net_if_addrs().values()
            for address in addresses
            if address.family == AF_INET
        ]
        return any(ip_address(host).is_global for host in hosts)


def _own_hosts() -> Iterator[str]:
    """The IPv4 addresses of this machine, among the kernel's routes."""
    with Path("/proc/net/fib_trie").open(encoding="ascii") as lines:  # a router has a million
        for line in lines:
            if "|--" in line:
                host = line.split()[-1]
            elif line.endswith(" LOCAL\n"):
                yield host


@click.command(
    params=[*setting_options()],
    epilog=examples(
        "priomon run",
        "priomon run --bind 127.0.0.1:7950 --seeds 127.0.0.1:7946 --name second --http off",
        "priomon run --config agent.yaml --key-file cluster.key --bind 0.0.0.0:7946",
    ),
)
def run(file: Path | None, **given: object) -> None:
    """Run an agent with the given settings and no others.

    It samples this machine, gossips with the cluster, and answers over HTTP.

    Ends on SIGTERM, Ctrl-C, the verb `leave`, or when its terminal is closed. `reload` or SIGHUP
    makes it read its settings, keys and tokens again. Settings are flags over PRIOMON_* variables
    over the file of --config; `config` shows the result. Exit codes: 0 ended, 1 could not start or
    lost its socket, 2 wrong settings.
    """
    from priomon_node.measure.samples import add_detected_metrics

    serve(lambda: add_detected_metrics(load(given, os.environ, file)[0]))


def serve(
    read: Callable[[], AgentSettings],
    extend: Extension = lambda _: (),
    ready: Callable[[Program], None] = lambda _: None,
) -> None:
    """Run an agent as this process, see `priomon_node.run.run`.

    It ends with exit code 2 for wrong settings, and 1 for other errors.
    """
    from priomon_node.logs import Log
    from priomon_node.run import run as run_agent

    warnings: list[str] = []
    settings = load_or_exit(read, warnings.append)
    log = Log(settings.log_format, settings.log_level)
    if warnings:
        log.warning("look at the settings", reason="; ".join(warnings))

    async def live() -> None:
        try:
            await run_agent(settings, os.environ, log, read, extend, ready)
        finally:
            signal.alarm(EXIT_TIMEOUT_SECONDS)

    failure: Exception | None = None
    try:
        asyncio.run(live())
    except Exception as error:
        failure = error
    if isinstance(failure, PriomonError | OSError):
        click.ClickException(str(failure)).show()
    elif failure is not None:
        traceback.print_exception(failure)
    sys.stdout.flush()
    os._exit(failure is not None)


@click.command(
    params=[
        *setting_options(),
        click.Option(
            ["--json", "as_json"],
            is_flag=True,
            help="Print {name: {value, origin, unit, reason}} on stdout.",
        ),
    ],
    epilog=examples(
        "priomon config --config agent.yaml", "PRIOMON_SEEDS=priomon:7946 priomon config --json"
    ),
)
def config(file: Path | None, as_json: bool, **given: object) -> None:
    """Print every setting, its value and its origin.

    Flags win over PRIOMON_* variables, these over the file. Takes the same options as run. Where
    `priomon up` has run or has a settings file, it shows the settings of that, unless --config
    names a file. It ends with the metrics that were found on this machine.
    """
    place = find_agent_paths(os.environ)
    if file is None and (place.key_file.exists() or place.settings_file.is_file()):
        click.echo("The settings of `priomon up` on this machine:", err=True)
        settings, origins = load_or_exit(lambda: load_up_settings(None, given))
    else:
        settings, origins = load_or_exit(lambda: load(given, os.environ, file))
    values = {
        each.name: to_json_value(getattr(settings, each.name)) for each in fields(AgentSettings)
    }
    if as_json:
        documented = {
            each.name: {
                "value": values[each.name],
                "origin": origins[each.name],
                **{key: each.metadata[key] for key in ("unit", "reason")},
            }
            for each in fields(AgentSettings)
        }
        documented["metrics"]["found"] = detected_metrics(settings)
        click.echo(json.dumps(documented, indent=2))
        return
    width = max(map(len, values))
    for each in fields(AgentSettings):
        value = values[each.name]
        text = ", ".join(map(str, value)) if isinstance(value, list) else str(value)
        shown = (
            each.metadata["default"]
            if value is None or value == []
            else text.lower()
            if isinstance(value, bool)
            else text
        )
        click.echo(f"{each.name:<{width}}  {shown}  ({origins[each.name]})")
    if found := detected_metrics(settings):
        click.echo(
            "\nFound on this machine; `disable` turns a metric off, "
            "and its name under `metrics` turns it on:"
        )
        for name, state in found.items():
            click.echo(f"  {name:<16}  {state}")


def detected_metrics(settings: AgentSettings) -> dict[str, str]:
    """The metrics that this machine has beside the built-in ones: on, or off and why."""
    from priomon_node.measure.samples import add_detected_metrics, detect_metrics, this_machine

    found = detect_metrics(
        {metric.name for metric in settings.declared},
        this_machine(settings.scope, settings.interfaces or ()),
    )
    measured = {metric.name for metric in add_detected_metrics(settings, found).declared}
    why = {
        metric.name: "disabled" if metric.name in settings.disable else off for metric, off in found
    }
    return {name: "on" if name in measured else f"off: {off}" for name, off in why.items()}


@click.command(
    epilog=examples(
        "priomon keygen /etc/priomon/keys       # a new file, for its owner only",
        "priomon keygen >> /etc/priomon/keys    # one more key, for rotation",
        "export PRIOMON_KEY=$(priomon keygen)",
    )
)
@click.argument("file", type=click.Path(path_type=Path), required=False)
@click.option(
    "--json", "as_json", is_flag=True, help="Print {id, file} or, without FILE, {id, key}."
)
def keygen(file: Path | None, as_json: bool) -> None:
    """Make a key for a cluster.

    It goes into FILE or to standard output.

    A key is 32 random bytes as base64. Give the same one to every node; its id, which is no secret,
    tells keys apart.
    """
    key = Key.generate()
    if file is not None:
        write_key(file, key)
    if as_json:
        click.echo(
            json.dumps(
                {"id": key.name} | ({"key": key.text} if file is None else {"file": str(file)})
            )
        )
        return
    if file is None:
        click.echo(key.text)
    click.echo(f"key {key.name}{f' in {file}' if file is not None else ''}", err=True)


@click.command(epilog=examples("priomon keys", "priomon keys /etc/priomon/keys --json"))
@click.argument("file", type=click.Path(path_type=Path), required=False, envvar="PRIOMON_KEY_FILE")
@click.option(
    "--json", "as_json", is_flag=True, help="Print {keys: [{id, seals, where}], warning}."
)
def keys(file: Path | None, as_json: bool) -> None:
    """List keys by their ids, never the keys themselves.

    They are in FILE, or in PRIOMON_KEY_FILE, PRIOMON_KEY or PRIOMON_KEYS. Without these, the keys
    of `priomon up` are shown.

    The first key encrypts what this node sends, and any key decrypts what it receives.

    To replace a key: add the new one last on every node, then move it first on every node, then
    remove the old one. After each step, run `priomon reload` on every node.
    """
    if (
        file is None
        and (usual := find_agent_paths(os.environ).resolve_key_file(os.environ))
        and usual.exists()
    ):
        file = usual
    ring = Keyring.load(file, os.environ)
    if ring is None:
        raise click.ClickException(
            f"no keys: name a file, or set PRIOMON_KEY_FILE or {' or '.join(VARIABLES)}; "
            "keygen makes a key"
        )
    if as_json:
        rows = [
            {"id": key.name, "seals": key is ring.keys[0], "where": key.where} for key in ring.keys
        ]
        click.echo(json.dumps({"keys": rows, "warning": ring.warning}))
        return
    for key in ring.keys:
        click.echo(
            f"{key.name}  {'seals and opens' if key is ring.keys[0] else 'opens':<15}  {key.where}"
        )
    if ring.warning:
        click.echo(f"Warning: {ring.warning}", err=True)
