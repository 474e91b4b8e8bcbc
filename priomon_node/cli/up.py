"""The `up` and `down` subcommands, which run an agent without a settings file."""

from __future__ import annotations

import os
import shlex
import shutil
import socket
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from errno import EADDRINUSE
from pathlib import Path
from typing import TYPE_CHECKING, cast

import click

from priomon_core.errors import PriomonError
from priomon_node.cli import DEFAULT_COMMAND, examples, systemd
from priomon_node.cli.greeting import (
    COMMAND_PREFIX,
    is_own_agent_running,
    local_greeting,
    print_greeting,
    saved_option_rows,
)
from priomon_node.cli.root_services import (
    ROOT_SERVICE_FLAGS,
    ROOT_SERVICE_OPTIONS,
    ROOT_SERVICES,
    RootService,
    split_options,
)
from priomon_node.cli.run import (
    SettingFlags,
    load_or_exit,
    load_up_settings,
    serve,
    setting_options,
    settings_loader,
    warn,
)
from priomon_node.cli.saved_options import (
    RELOADED_SETTINGS,
    flag_of,
    format_options,
    is_second_agent,
    options_to_save,
    save_options,
)
from priomon_node.cli.service_setup import (
    prepare_service,
    remove_unused_copies,
    require_usable_secrets,
)
from priomon_node.cli.services import (
    describe_scheduled_task,
    local_service,
    require_service_support,
)
from priomon_node.cli.systemd import command_line
from priomon_node.network.errors import REJOIN_ADVICE
from priomon_node.network.invitations_file import FILE as INVITATIONS
from priomon_node.network.keys import Key, write_key
from priomon_node.platform import IS_WINDOWS
from priomon_node.platform.files import sudo_user_home
from priomon_node.platform.processes import is_root
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.default_paths import find_agent_paths, paths_for_user
from priomon_node.settings.values import collect_warnings
from priomon_node.state.directory import PEERS

if TYPE_CHECKING:
    from priomon_node.run import Program

SERVICE_OPTION = click.Option(
    ["--service"], is_flag=True, help="Install or upgrade a systemd or launchd service."
)
POLL_SECONDS = 0.2
COMMON_SETTINGS = ("file", "name", "tags", "data")  # the help lists only these options


@click.command(
    params=[SERVICE_OPTION, *ROOT_SERVICE_OPTIONS, *setting_options(*COMMON_SETTINGS)],
    epilog=examples(
        "priomon up",
        " ".join(["priomon up --service", *ROOT_SERVICE_FLAGS]),
        "priomon up --name web-2",
    ),
)
def up(file: Path | None, service: bool, **options: object) -> None:
    """Start monitoring this machine, and serve the web page.

    The first machine creates the cluster's key, and `priomon invite` lets others join. Stop the
    agent with Ctrl-C, or a service with `priomon down`.

    All options but --notify, --insecure and --config are remembered for later starts. To change
    one, pass it again; `priomon config --forget NAME` forgets it.

    It also accepts all options of `run`. Its files are in /etc/priomon and /var/lib/priomon, or in
    ~/.config/priomon and ~/.local/state/priomon for users other than root.
    """
    root_services, flags = split_options(options, service)
    prepare_service(service, root_services, flags["notify"])
    if service:
        file, flags = _keep_service_options(file, flags)
    start_agent(file, flags, service, root_services)


def _keep_service_options(
    file: Path | None, flags: dict[str, object]
) -> tuple[Path | None, dict[str, object]]:
    """Return the installed service's settings file and flags, updated with the given ones."""
    given = {name: value for name, value in flags.items() if value not in (None, ())}
    arguments = systemd.read_service_arguments()
    if not arguments:
        return file, flags
    click.echo(f"Keeping the service's options: {shlex.join(arguments)}", err=True)
    installed = up.make_context("up", arguments).params
    return file or installed["file"], {name: installed[name] for name in flags} | given


@click.command(epilog=examples("priomon down"))
def down() -> None:
    """Stop this machine's agent and leave the cluster.

    If the agent is a service, the service is removed, and so is any root service that was added
    with it. Its invitations end. The cluster's key and the agent's state stay on disk.

    Use `priomon forget` instead for a machine that is gone, and `priomon alerts silence` for one
    that is off for a while.
    """
    # A running agent imports this module too, and should not spend memory on the client.
    from priomon_node.cli.membership import leave
    from priomon_node.client.http_client import ClientError, UnreachableError

    has_service = local_service().is_service_installed()
    if has_service:
        require_service_support()
    try:
        # Leave first: an agent whose service is stopped would remain a member of the cluster.
        leave.main([], standalone_mode=False)
    except PriomonError as error:
        if not isinstance(error, ClientError if has_service else UnreachableError):
            raise
        _delete_invitations()
        click.echo(
            "no agent is running here; if other machines still list this one, "
            "run `priomon forget NAME` on one of them"
        )
    if has_service:
        for root_service in ROOT_SERVICES:
            root_service.remove()
        local_service().remove_service()
        paths = find_agent_paths(os.environ)
        click.echo(
            f"the service is removed. The cluster's key is still in {paths.config}, "
            f"and the history in {paths.state}"
        )
        remove_unused_copies()


def _delete_invitations() -> None:
    """End the invitations of an agent that is not running. Raises `click.ClickException`."""
    file, flags = _keep_service_options(None, {"state_dir": None})
    state_dir = find_agent_paths(os.environ).state
    with suppress(PriomonError):  # a mistake in the settings must not keep the service installed
        state_dir = collect_warnings(settings_loader(file, flags), warn).state_dir or state_dir
    try:
        (state_dir / INVITATIONS.name).unlink(missing_ok=True)
    except OSError as error:
        raise click.ClickException(f"cannot end this machine's invitations: {error}") from None


def start_agent(
    file: Path | None, flags: SettingFlags, service: bool, root_services: Sequence[RootService] = ()
) -> None:
    """Run this machine's agent in the foreground, or install it as a service.

    With a service, it also installs the `root_services`, and removes the others.
    """
    settings = load_or_exit(settings_loader(file, flags))
    running = find_running_settings(file, flags)
    if service:
        refuse_second_agent(running, service, "the service is not installed", leaves_cluster=False)
    elif (greeting := running_agent_greeting(running)) is not None:
        click.echo(greeting, err=True)
        change_running_agent(file, flags, list_unappliable(flags, settings, running))
        return

    adopt_sudo_user_cluster()
    settings = load_or_exit(settings_loader(file, flags))  # reload: files may have been copied
    ensure_key(settings)
    if service:
        require_usable_secrets(settings)
        # The unit sets PRIOMON_SCOPE, which would override the saved option.
        flags = remember_options(file, flags) | {"scope": flags.get("scope")}
        _start_service(settings, file, flags, root_services)
        return
    from priomon_node.measure.samples import add_detected_metrics

    def ready(program: Program) -> None:
        nonlocal flags
        flags = remember_options(file, flags)  # no sooner, or a mistake would break later starts
        print_greeting(program)

    serve(lambda: add_detected_metrics(settings_loader(file, flags)()), ready=ready)


def _start_service(
    settings: AgentSettings,
    file: Path | None,
    flags: SettingFlags,
    root_services: Sequence[RootService],
) -> None:
    arguments = [*systemd.service_arguments(file, _with_absolute_paths(flags, settings))]
    if IS_WINDOWS:
        # The task does not inherit PRIOMON_KEY_FILE or PRIOMON_KEY, and would create a new key.
        arguments.append(f"--key-file={systemd.require_key_file(settings.key_file)}")
        click.echo(describe_scheduled_task(arguments, settings.bind.port, settings.http))
        return
    service = local_service()
    service.install_service(settings.key_file, arguments, cast(Sequence[str], flags["notify"]))
    for root_service in ROOT_SERVICES:
        if root_service in root_services:
            root_service.install()
        else:
            root_service.remove()
    remove_unused_copies()
    rows = [
        *saved_option_rows(),
        ("Its log", service.LOG_COMMAND, ""),
        ("Remove it", f"{COMMAND_PREFIX} down", "and leave the cluster"),
    ]
    deadline = time.monotonic() + service.START_SECONDS
    while (greeting := local_greeting(settings, "is up, and starts at boot", rows)) is None:
        if settings.http is None or time.monotonic() >= deadline:
            greeting = f"the service is installed; see its log with `{service.LOG_COMMAND}`"
            break
        time.sleep(POLL_SECONDS)
    click.echo(greeting, err=True)


def _with_absolute_paths(flags: SettingFlags, settings: AgentSettings) -> SettingFlags:
    """Return the flags with absolute paths, because a service starts in another directory."""
    converted = dict(flags)
    for name, flag in flags.items():
        value = getattr(settings, name, None)
        if flag is not None and isinstance(value, Path):
            converted[name] = str(value.absolute())
    return converted


def find_running_settings(file: Path | None, flags: SettingFlags) -> AgentSettings:
    """Return the settings without `flags` if this machine's agent runs with them, or else with."""
    if not is_second_agent(file, flags):
        with suppress(PriomonError):
            saved = collect_warnings(settings_loader(file, dict.fromkeys(flags)), lambda _: None)
            if _is_port_in_use(saved) and is_own_agent_running(saved):
                return saved
    return load_or_exit(settings_loader(file, flags))


def list_unappliable(
    flags: SettingFlags, wanted: AgentSettings, running: AgentSettings
) -> list[str]:
    """Return the settings in `flags` that a running agent would take only after a restart."""
    given = (name for name, value in flags.items() if value not in (None, ()))
    changed = (name for name in given if getattr(wanted, name) != getattr(running, name))
    return [name for name in changed if name not in RELOADED_SETTINGS]


def _is_port_in_use(settings: AgentSettings) -> bool:
    family = socket.AF_INET6 if ":" in settings.bind.host else socket.AF_INET
    try:
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.bind(tuple(settings.bind))
    except OSError as error:
        return error.errno == EADDRINUSE  # the agent will report any other error
    return False


def running_agent_greeting(settings: AgentSettings) -> str | None:
    """Return the startup summary of an already running agent, or None if the gossip port is free.

    Exit with an error if another program uses the port.
    """
    if not _is_port_in_use(settings):
        return None
    service = local_service()
    how_to_stop = service.STOP_COMMAND if service.is_service_active() else "Ctrl-C in its terminal"
    rows = [
        ("All machines", f"priomon {DEFAULT_COMMAND.name}", ""),
        ("Stop it", how_to_stop, "it stays in the cluster"),
        ("Leave the cluster", command_line("down"), ""),
    ]
    greeting = local_greeting(settings, "is already up", rows)
    if greeting is None:
        raise click.ClickException(
            f"UDP port {settings.bind.port} is in use, but no agent is responding here; "
            "stop the program that uses it, or choose another port with --bind"
        )
    return greeting


def refuse_second_agent(
    settings: AgentSettings, service: bool, consequence: str, leaves_cluster: bool = True
) -> None:
    """Exit with an error if an agent is already running, unless one service replaces another.

    The error message starts with `consequence`, and says which commands to run instead.
    """
    is_service = local_service().is_service_active()
    if (is_service and service) or running_agent_greeting(settings) is None:
        return
    retry = command_line(*sys.argv[1:], root=service)
    if is_service:
        advice = f"Run this instead:\n  {command_line(*sys.argv[1:], '--service', root=True)}"
    elif leaves_cluster:
        advice = f"Run this instead:\n  {command_line('down')}\n  {retry}"
    else:
        advice = f"Stop it with Ctrl-C in its terminal, then run:\n  {retry}"
    raise click.ClickException(f"{consequence}, because an agent is already running here. {advice}")


def adopt_sudo_user_cluster() -> None:
    """Copy the key, options and state of the user who called sudo, unless root has a key.

    That way, `sudo priomon up --service` stays in the cluster that the user started or joined.
    """
    own = find_agent_paths(os.environ)
    home = sudo_user_home(os.environ)
    if home is None or own.saved_key_file.exists():
        return
    theirs = paths_for_user(home, {})
    for source, target in zip(theirs, own, strict=True):
        if theirs.saved_key_file.is_file() and source.is_dir():
            shutil.copytree(source, target, dirs_exist_ok=True)


def ensure_key(settings: AgentSettings) -> None:
    """Create the cluster's key if the settings use the default key file and it does not exist."""
    file = settings.key_file
    if file != find_agent_paths(os.environ).key_file or file.exists():
        return
    try:
        file.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        write_key(file, Key.generate())
    except (PriomonError, OSError) as error:
        raise click.ClickException(f"cannot create the cluster's key: {error}") from None
    if settings.state_dir is not None and (settings.state_dir / PEERS.name).exists():
        warn(
            f"{file} was missing, so a new key was created, which this machine's cluster does not "
            f"accept; {REJOIN_ADVICE}"
        )


def remember_options(file: Path | None, flags: SettingFlags) -> SettingFlags:
    """Save the options in `flags` for later starts, and return the remaining flags.

    A flag is dropped if its saved value is in effect. Otherwise the flag would override later
    changes to the saved value when the agent reloads its settings.
    """
    options = options_to_save(file, flags)
    # A service gets its flags from its unit, and cannot write to the configuration folder.
    if not options or "NOTIFY_SOCKET" in os.environ:
        return flags
    paths = find_agent_paths(os.environ)
    saved_file = paths.options_file
    try:
        save_options(paths, options)
    except OSError as error:
        warn(
            f"cannot write {saved_file}: {error.strerror}; pass the same options at the next start"
        )
        return flags

    remaining = dict(flags)
    _, origins = load_or_exit(lambda: load_up_settings(file, flags | dict.fromkeys(options)))
    for name in options:
        if origins[name] == str(saved_file):
            remaining[name] = None
        else:
            warn(
                f"{name} is also set in {origins[name]}, which applies whenever {flag_of(name)} "
                "is not passed; change it there"
            )
    return remaining


def change_running_agent(
    file: Path | None, flags: SettingFlags, unappliable: Sequence[str]
) -> None:
    """Save new options for the running agent, and say how to apply them.

    Exit with an error if any but the name is `unappliable`. Once saved, a new address or key would
    cut the commands off from the agent.
    """
    if refused := [flag_of(name) for name in unappliable if name != "name"]:
        advice = "stop it with Ctrl-C in its terminal, and run this command again"
        if local_service().is_service_active():
            advice = "run this command again with --service, which restarts it"
        raise click.ClickException(
            f"nothing was changed, because the running agent cannot take {', '.join(refused)}; "
            + advice
        )
    options = options_to_save(file, flags)
    if not options:
        return
    is_service = systemd.is_service_active()  # launchd's service belongs to the user
    if is_service:
        if not is_root():
            retry = command_line(*sys.argv[1:], root=True)
            raise click.ClickException(f"only root can change the service's options: {retry}")
        unit = systemd.UNIT_FILE.read_text("utf-8")
        if any(f"{flag_of(name)}=" in unit for name in options):  # as earlier releases wrote it
            raise click.ClickException(
                f"{systemd.UNIT_FILE} sets these options; run this command again with --service"
            )
    remaining = remember_options(file, flags)
    if all(remaining[name] is None for name in options):
        saved = format_options(options)
        advice = f"To apply, run: {command_line('reload', root=is_service)}"
        if "name" in unappliable:
            advice = f"A new name needs a restart: {_describe_restart()}"
        click.echo(f"  Saved {saved}. {advice}\n", err=True)


def _describe_restart() -> str:
    service = local_service()
    how = service.RESTART_COMMAND if service.is_service_active() else "Ctrl-C and `priomon up`"
    return f"{how}\n  The machine's history, rules, silences and checks then follow it."
