"""The verbs `up` and `down`: an agent with all that a machine needs, without a settings file, in
the foreground or as a service.

As a service of systemd its unit is priomon.service, with this program in the place of the one in
/opt. The service has a user of its own, who cannot enter folders such as /root, where pipx and `uv
tool` install programs. So the unit shows it an empty folder there, with nothing but this program
inside.
"""

from __future__ import annotations

import os
import pwd
import re
import shlex
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from errno import EADDRINUSE
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, cast

import click

import priomon_core
import priomon_node
from priomon_core.errors import PriomonError
from priomon_core.identity import Address
from priomon_core.nat_addresses import local_address_of
from priomon_node.cli import examples
from priomon_node.cli.passwords import admin_password_rows
from priomon_node.cli.run import (
    SettingFlags,
    load_or_exit,
    load_up_settings,
    serve,
    setting_options,
    settings_loader,
    warn,
)
from priomon_node.cli.saved_options import load_options, options_file, options_to_save, save_options
from priomon_node.default_paths import find_agent_paths, paths_for_user
from priomon_node.network.invitations import InvitationError
from priomon_node.network.keys import Key, Keyring, write_key
from priomon_node.network.tokens import Permission, derive_token, find_local_token, find_token
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.values import is_loopback, parse_address
from priomon_node.state import replace_file

if TYPE_CHECKING:
    from priomon_node.client import Client
    from priomon_node.run import Program

Row = tuple[str, str, str]  # what it is for, what to open or type, and a remark

SUDO_PATH = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
INVITE_ROW: Row = ("Next machine", "priomon invite", "prints a line to paste there")

UNIT_TEMPLATE = Path(priomon_node.__file__).with_name("priomon.service")
# In the template.
TEMPLATE_COMMAND, TEMPLATE_KEY_FILE, TEMPLATE_HOME_LINE = (
    "/opt/priomon/bin/python -m priomon up",
    "/etc/priomon/cluster.key",
    "BindReadOnlyPaths=-/home\n",
)
UNIT_FILE = Path("/etc/systemd/system/priomon.service")
IMPORT_ROOT = Path(priomon_node.__file__).parents[1]
OTHERS_MAY_ENTER, OTHERS_MAY_READ = 0o001, 0o005  # what others may do with a folder
SHOW_LOG_COMMAND = ["journalctl", "--unit", UNIT_FILE.name, "--lines", "5", "--output", "cat"]

SERVICE_OPTION = click.Option(
    ["--service"], is_flag=True, help="Keep it running as a service of systemd."
)

# For how long, and for how many, the first invitation is.
INVITATION_SECONDS, INVITATION_USES = 3600, 10

COMMON_SETTINGS = ("file", "name", "tags", "data")  # options for settings that newcomers may want


def format_greeting(
    title: str,
    host: str,
    http: Address | None,
    password: str | None,
    rows: Iterable[Row],
    invitation: str = "",
    scheme: str = "http",
) -> str:
    """Where the page of an agent at `host` is, `rows`, and the line that lets the next machine
    join, or how to get one.
    """
    pages: list[Row] = []
    if http is not None:
        pages = [("Page", f"{scheme}://localhost:{http.port}", "")]
        if not is_loopback(http.host):
            pages.append(
                (
                    "From elsewhere",
                    f"{scheme}://{Address(host, http.port)}",
                    f"password {password}" if password else "",
                )
            )
    table = [*pages, *([] if invitation else [INVITE_ROW]), *rows]
    first, second = (max(len(row[column]) for row in table) for column in (0, 1))
    lines = [
        f"  {click.style(what.ljust(first), dim=True)}   {shown.ljust(second)}   {rest}".rstrip()
        for what, shown, rest in table
    ]
    if invitation:
        lines += [
            "",
            "  To add a machine, install PrioMon there too, and paste this line within an hour:",
            "",
            f"  {invitation}",
        ]
    return "\n".join(
        ["", f"  {click.style('●', fg='green')} {click.style(title, bold=True)}", "", *lines, ""]
    )


def read_only_password(settings: AgentSettings, ring: Keyring | None) -> str | None:
    """The password of the page if it is made from the keys, and not in a file."""
    own = settings.http_token_file or settings.http_command_token_file
    return None if own or ring is None else derive_token(ring.keys[0], Permission.READ)


def local_client(settings: AgentSettings, right: Permission | None = None) -> Client:
    """A client for the agent on this machine.

    To read, it needs no `right`. With TLS, it trusts only the agent's own certificate file.
    """
    from priomon_node.client import Client  # costs memory that an agent should not pay

    assert settings.http is not None
    host = "127.0.0.1" if settings.http.host in ("0.0.0.0", "::") else settings.http.host
    token = None if right is None else find_token(os.environ, right)
    url = f"{url_scheme(settings)}://{Address(host, settings.http.port)}"
    return Client(
        url,
        token,
        settings.http_tls_certificate,
        any_name=True,
        local_token=find_local_token(os.environ),
    )


def url_scheme(settings: AgentSettings) -> str:
    """How the URL of the agent's page begins."""
    return "http" if settings.http_tls_certificate is None else "https"


def local_greeting(settings: AgentSettings, title: str, rows: Iterable[Row]) -> str | None:
    """The greeting for the agent that runs on this machine already, None if none answers.

    `title` follows its name.
    """
    if settings.http is None:
        return None
    try:
        with closing(local_client(settings)) as client:
            status = client.request("GET", "/v1/status", "uptime_seconds")
    except PriomonError:
        return None
    password = None
    with suppress(PriomonError):  # this user may not read the key, or have another one
        ring = Keyring.load(settings.key_file, os.environ)
        if ring and ring.keys[0].name == status["keys"][0]["id"]:
            password = read_only_password(settings, ring)
            rows = [*admin_password_rows(settings, ring, sys.stderr), *rows]
    host = parse_address(status["address"]).host
    return format_greeting(
        f"{status['name']} {title}",
        host,
        settings.http,
        password,
        rows,
        scheme=url_scheme(settings),
    )


def running_agent_greeting(settings: AgentSettings) -> str | None:
    """The greeting of the agent that runs on this machine already, None if the port for gossip is
    free.

    Ends the program if something else has that port.
    """
    host, port = settings.bind
    try:
        with socket.socket(
            socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM
        ) as probe:
            probe.bind((host, port))
        return None
    except OSError as error:
        if error.errno != EADDRINUSE:
            return None  # the agent will report the error
    rows = [
        ("All machines", "priomon top", ""),
        (
            "Stop it",
            "sudo systemctl stop priomon" if is_service_active() else "Ctrl-C in its terminal",
            "it stays in the cluster",
        ),
        ("Leave the cluster", command_line("down"), ""),
    ]
    if (shown := local_greeting(settings, "is up already", rows)) is None:
        raise click.ClickException(
            f"UDP port {port} is in use, but no agent answers here; end what uses it, "
            "or choose another with --bind"
        )
    return shown


def command_line(*words: str, root: bool = False) -> str:
    """The command line that calls this program.

    If it needs `root`, it has sudo, and the full path where sudo needs that.
    """
    program, prefix = ["priomon"], []
    if root and os.geteuid():
        prefix = ["sudo"]
        if str(Path(sys.argv[0]).parent) not in SUDO_PATH:
            program = (
                [sys.executable, "-m", "priomon"]
                if sys.argv[0].endswith("__main__.py")
                else [sys.argv[0]]
            )
    return shlex.join([*prefix, *program, *words])


def has_systemd() -> bool:
    """Whether systemd manages this machine; in most containers it does not."""
    return Path("/run/systemd/system").is_dir()


def require_service_support() -> None:
    """End the program if it cannot install a service here."""
    if not has_systemd():
        advice = f"let what starts the other services here run `{command_line('up')}`"
        raise click.ClickException(
            f"a service needs systemd, which does not run on this machine; {advice}"
        )
    if os.geteuid():
        raise click.ClickException(
            f"only root can change services: {command_line(*sys.argv[1:], root=True)}"
        )
    if ".cache" in Path(sys.prefix).parts:
        raise click.ClickException(
            "uvx and `pipx run` keep a program for a while only; in a clone of PrioMon: "
            "uv tool install ."
        )


def is_service_active() -> bool:
    return (
        UNIT_FILE.exists()
        and not subprocess.run(
            ["systemctl", "--quiet", "is-active", UNIT_FILE.name], check=False
        ).returncode
    )


def adopt_sudo_user_cluster() -> None:
    """Give root the cluster of the user who called sudo, if root has none, so that `sudo priomon
    up` goes on with it.
    """
    place = find_agent_paths(os.environ)
    with suppress(KeyError):  # nobody called sudo
        theirs = paths_for_user(Path(pwd.getpwnam(os.environ["SUDO_USER"]).pw_dir), {})
        if theirs.key_file.is_file() and not place.key_file.exists():
            shutil.copytree(theirs.config, place.config, dirs_exist_ok=True)
            shutil.copytree(theirs.state, place.state, dirs_exist_ok=True)


def install_service(
    settings: AgentSettings, options: list[str], channels: Sequence[str] = ()
) -> None:
    """Start the service, now and with the machine, and wait until it is ready. `options` are those
    of `up`.

    The `channels` of alerts may have passwords, so they go into a file that only root can read.
    systemd makes a variable of them.
    """
    if settings.key_file is None:
        raise click.ClickException(
            "the service reads its key from a file; unset PRIOMON_KEY and PRIOMON_KEYS"
        )
    folder = find_agent_paths(os.environ).config
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(0o755)  # the service has a user of its own, who reads all but the key here
    if channels:
        save_channels(folder / "environment", channels)
    cache_bytecode()
    UNIT_FILE.write_text(render_unit(settings.key_file, options), "utf-8")
    for words in (
        ["daemon-reload"],
        ["enable", "--quiet", UNIT_FILE.name],
        ["restart", UNIT_FILE.name],
    ):
        if subprocess.run(["systemctl", *words], check=False).returncode:
            log = subprocess.run(
                SHOW_LOG_COMMAND, capture_output=True, text=True, check=False
            ).stdout
            raise click.ClickException(f"the service does not start. Its log ends with:\n{log}")
    rows = [
        *saved_option_rows(),
        ("Its log", f"journalctl -fu {UNIT_FILE.stem}", ""),
        ("Remove it", "priomon down", "and leave the cluster"),
    ]
    click.echo(
        local_greeting(settings, "is up, and starts with the machine", rows)
        or f"{UNIT_FILE.name} runs",
        err=True,
    )


def cache_bytecode() -> None:
    """Import all that an agent needs, so that Python stores its bytecode.

    uv installs none, and the service may not write it. Compiling at every start would cost the
    service over 3 MB for as long as it runs.
    """
    from pkgutil import walk_packages  # a running agent imports this file too

    for package in (priomon_core, priomon_node):
        for module in walk_packages(package.__path__, f"{package.__name__}."):
            import_module(module.name)


def save_channels(file: Path, channels: Sequence[str]) -> None:
    """Write PRIOMON_NOTIFY into a file of variables as systemd.exec(5) describes it, and leave the
    others there as they are.
    """
    value = re.sub(r'([\\"$`])', r"\\\1", ",".join(channels))
    lines = file.read_text("utf-8").splitlines() if file.exists() else []
    kept = [line for line in lines if not line.startswith("PRIOMON_NOTIFY=")]
    replace_file(file, "".join(f"{line}\n" for line in [*kept, f'PRIOMON_NOTIFY="{value}"']))


def service_arguments(file: Path | None, given: Mapping[str, object]) -> Iterator[str]:
    """The options with which `up` was called, apart from the key file, which the unit copies, and
    from `notify`, see `install_service`.
    """
    if file is not None:
        yield f"--config={file.absolute()}"
    for name, value in given.items():
        flag = name.replace("_", "-")
        if isinstance(value, bool):
            yield f"--{flag}" if value else f"--no-{flag}"
        elif name not in ("key_file", "notify") and value is not None:
            yield from (
                f"--{flag}={each}" for each in (value if isinstance(value, tuple) else (value,))
            )


def render_unit(key_file: Path, options: list[str]) -> str:
    """The unit for this program."""
    words = [sys.executable, "-m", "priomon", "up", *options]
    if set(sys.executable) & set("'\"\\"):  # systemd starts no program with these in its name
        words.insert(0, "/usr/bin/env")
    program = " ".join(_quoted(word).replace("$", "$$") for word in words)
    text = (
        UNIT_TEMPLATE.read_text("utf-8")
        .replace(TEMPLATE_COMMAND, program)
        .replace(TEMPLATE_KEY_FILE, _quoted(str(key_file)).replace("$", "$$"))
    )
    return text.replace(
        TEMPLATE_HOME_LINE, TEMPLATE_HOME_LINE + "".join(f"{line}\n" for line in _visible())
    )


def _quoted(word: str) -> str:
    """A word as systemd reads it, see "Quoting" in systemd.syntax(7).

    Commands need `$$` for a `$`, too.
    """
    text = word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%")
    return f'"{text}"' if text != word or " " in text else text


def _visible() -> dict[str, None]:
    """Directives by which the service finds this program, each once."""
    found: dict[str, None] = {}
    folders = [Path(sys.prefix), Path(sys.base_prefix)]
    if not IMPORT_ROOT.is_relative_to(sys.prefix):
        found[f"Environment={_quoted(f'PYTHONPATH={IMPORT_ROOT}')}"] = None
        folders.append(IMPORT_ROOT)
    for folder in folders:
        if folder.stat().st_mode & OTHERS_MAY_READ != OTHERS_MAY_READ:
            raise click.ClickException(
                f"only its owner can read {folder}; install this program elsewhere, such as in /opt"
            )
        closed = [
            str(each)
            for each in reversed(folder.parents)
            if not each.stat().st_mode & OTHERS_MAY_ENTER
        ]
        if closed:
            found |= dict.fromkeys(
                (
                    f"TemporaryFileSystem={_quoted(f'{closed[0]}:ro')}",
                    f"BindReadOnlyPaths={_quoted(str(folder))}",
                )
            )
    return found


@click.command(epilog=examples("priomon down"))
def down() -> None:
    """Stop this machine's agent, and remove its service.

    The machine leaves the cluster. The cluster's key and the agent's state stay on disk.
    """
    from priomon_node.cli.common import leave  # with its client; `up` imports this module too
    from priomon_node.client import UnreachableError

    if has_service := UNIT_FILE.exists():
        require_service_support()
    try:
        # First, because an agent that systemd stops is expected back.
        leave.main([], standalone_mode=False)
    except PriomonError as error:
        if not has_service and not isinstance(error, UnreachableError):
            raise
        click.echo(
            "no agent runs here; if the other machines still miss this one, "
            "`priomon forget NAME` there ends that"
        )
    if not has_service:
        return
    subprocess.run(["systemctl", "disable", "--quiet", "--now", UNIT_FILE.name], check=False)
    UNIT_FILE.unlink()
    subprocess.run(["systemctl", "daemon-reload"], check=False)
    place = find_agent_paths(os.environ)
    click.echo(
        f"the service is removed. The cluster's key is still in {place.config}, "
        f"and the history in {place.state}"
    )


@click.command(
    params=[SERVICE_OPTION, *setting_options(*COMMON_SETTINGS)],
    epilog=examples("priomon up", "priomon up --service", "priomon up --name web-2"),
)
def up(file: Path | None, service: bool, **given: object) -> None:
    """Monitor this machine, and serve the page of all machines.

    The first machine makes the cluster's key; `priomon invite` lets others join. Ctrl-C ends it. A
    service goes on until `priomon down`.

    --name, --tags and --data are remembered for later starts. To change one, pass it again; `--tags
    none` and `--data off` clear them.

    It also takes the options of `run`, with defaults that suit most machines. Its files are in
    /etc/priomon and /var/lib/priomon, or in ~/.config/priomon and ~/.local/state/priomon for users
    other than root.
    """
    if service:
        require_service_support()  # before anything is made
    start_agent(file, given, service)


def start_agent(file: Path | None, given: SettingFlags, service: bool) -> None:
    """Run this machine's agent until it is told to end, or as a service."""
    if service:
        refuse_second_agent(
            load_or_exit(settings_loader(file, given)),
            service,
            "the service is not installed",
            leaves_cluster=False,
        )
    elif (shown := running_agent_greeting(load_or_exit(settings_loader(file, given)))) is not None:
        click.echo(shown, err=True)
        change_running_agent(file, given)
        return
    adopt_sudo_user_cluster()
    settings = load_or_exit(settings_loader(file, given))
    ensure_key(settings)
    given = remember_options(file, given)
    read = settings_loader(file, given)
    if service:
        install_service(
            settings, [*service_arguments(file, given)], cast(Sequence[str], given["notify"])
        )
    else:
        from priomon_node.measure.samples import add_detected_metrics

        serve(lambda: add_detected_metrics(read()), ready=print_greeting)


def remember_options(file: Path | None, given: SettingFlags) -> SettingFlags:
    """Save the name, tags and data budget among the `given` flags, and return the flags that are
    still needed.

    A flag whose saved value is in effect is removed. Otherwise it would override later changes when
    the agent reloads its settings.
    """
    options = options_to_save(given)
    # A service gets its flags from its unit, and cannot write to the folder.
    if not options or "NOTIFY_SOCKET" in os.environ:
        return given
    place = find_agent_paths(os.environ)
    try:
        save_options(place, options)
    except OSError as error:
        warn(
            f"cannot write {options_file(place)}: {error.strerror}; "
            "pass the same options at the next start"
        )
        return given
    remaining = dict(given)
    _, origins = load_or_exit(lambda: load_up_settings(file, given | dict.fromkeys(options)))
    for name in options:
        if origins[name] == str(options_file(place)):
            remaining[name] = None
        else:
            warn(
                f"{name} is also set in {origins[name]}, which applies whenever --{name} is not "
                "passed; change it there"
            )
    return remaining


def change_running_agent(file: Path | None, given: SettingFlags) -> None:
    """Save a new name, tags or data budget for the agent that is already running, and say how to
    apply them.
    """
    options = options_to_save(given)
    if not options:
        return
    if is_service_active():
        if os.geteuid() != 0:
            raise click.ClickException(
                "only root can change the service's options: "
                f"{command_line(*sys.argv[1:], root=True)}"
            )
        unit_text = UNIT_FILE.read_text("utf-8")
        if any(f"--{name}=" in unit_text for name in options):  # release 0.2.0 wrote them there
            raise click.ClickException(
                f"{UNIT_FILE} sets these options; run `priomon up --service` again with all "
                "options that you want"
            )
    remaining = remember_options(file, given)
    if all(remaining[name] is None for name in options):
        flags_text = ", ".join(f"--{name} {value}" for name, value in options.items())
        click.echo(
            (
                f"  Saved {flags_text}. To apply, run: "
                f"{command_line('reload', root=is_service_active())}\n"
            ),
            err=True,
        )


def saved_option_rows() -> list[Row]:
    """Return the lines of the greeting that show the saved options and how to change them."""
    saved = load_options(find_agent_paths(os.environ))
    if not saved:
        return []
    words = [word for name, value in saved.items() for word in (f"--{name}", value)]
    return [
        ("Saved options", shlex.join(words), ""),
        ("Change them", "priomon up --tags role=db", "also --name, --data"),
    ]


def refuse_second_agent(
    settings: AgentSettings, service: bool, undone: str, leaves_cluster: bool = True
) -> None:
    """End the program if an agent runs here already, unless a `service` can take its place.

    Say what is `undone`, and what to type.
    """
    active = is_service_active()
    if (active and service) or running_agent_greeting(settings) is None:
        return
    if active:
        advice = f"Type this instead:\n  {command_line(*sys.argv[1:], '--service', root=True)}"
    elif leaves_cluster:
        advice = (
            f"Type this instead:\n  {command_line('down')}\n  "
            f"{command_line(*sys.argv[1:], root=service)}"
        )
    else:
        advice = (
            "Stop it with Ctrl-C in its terminal, then type:\n"
            f"  {command_line(*sys.argv[1:], root=service)}"
        )
    raise click.ClickException(f"{undone}, because an agent runs here already. {advice}")


def ensure_key(settings: AgentSettings) -> None:
    """Make the cluster's key if it should be in its usual place and is not there."""
    file = settings.key_file
    if file != find_agent_paths(os.environ).key_file or file.exists():
        return
    try:
        file.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        write_key(file, Key.generate())
    except (PriomonError, OSError) as error:
        raise click.ClickException(f"cannot make the cluster's key: {error}") from None


def print_greeting(program: Program) -> None:
    """At a terminal, print the page's address and the next steps.

    A machine that never had peers also prints an invitation.
    """
    if not sys.stderr.isatty():
        return
    agent, password, invitation = (
        program.agent,
        read_only_password(program.settings, program.keyring),
        "",
    )
    if agent.is_alone and not (agent.is_cut_off or program.settings.seeds):
        # No other machine reaches this one; `priomon invite` says why.
        with suppress(InvitationError):
            invitation = program.invitations.invite(INVITATION_SECONDS, INVITATION_USES)["line"]
    rows = (
        [("Keep running", command_line("up", "--service", root=True), "after Ctrl-C here")]
        if has_systemd()
        else []
    )
    rows = [
        *admin_password_rows(program.settings, program.keyring, sys.stderr),
        *saved_option_rows(),
        *rows,
    ]
    title, host = f"{agent.identity.name} is up", local_address_of(agent.identity.address).host
    click.echo(
        format_greeting(
            title, host, program.http, password, rows, invitation, url_scheme(program.settings)
        ),
        err=True,
    )
