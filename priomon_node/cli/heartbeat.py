"""The subcommand `heartbeat`: alerts for scheduled jobs that fail or do not run."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING
from urllib.parse import quote, urlsplit

import click

from priomon_core.formatting import format_duration, format_exact_duration
from priomon_node.cli import examples
from priomon_node.cli.alerts import DefaultListGroup
from priomon_node.cli.common import agent_options, format_columns, print_result
from priomon_node.cli.heartbeat_run import run
from priomon_node.settings.values import is_loopback

if TYPE_CHECKING:
    from priomon_node.client import Client, Json

ADD_TIMEOUT_SECONDS = 40.0  # the agent may wait for `SYNC_TIMEOUT_SECONDS` before it answers
NO_HEARTBEATS = "There are no heartbeats. Add one with `priomon heartbeat add NAME --every 1d`."


@click.group(
    cls=DefaultListGroup,
    commands=[run],
    epilog=examples(
        "priomon heartbeat add backup --cron '0 3 * * *'",
        "priomon heartbeat run backup -- restic backup /srv",
        "priomon heartbeat",
    ),
)
def heartbeat() -> None:
    """Get an alert when a scheduled job fails or does not run.

    Without a subcommand, this lists the heartbeats.
    """


@heartbeat.command(
    epilog=examples(
        "priomon heartbeat add backup --every 1d",
        "priomon heartbeat add report --cron '30 6 * * mon-fri' --timezone Europe/Berlin",
        "priomon heartbeat add scrub --cron @monthly --grace 12h",
    )
)
@click.argument("name")
@click.option("--every", metavar="TIME", help="The time between two runs, such as 15m or 1d.")
@click.option("--cron", metavar="EXPRESSION", help="The job's cron schedule, such as '0 3 * * *'.")
@click.option(
    "--timezone",
    metavar="NAME",
    help="The time zone of --cron, such as Europe/Berlin.  [default: this machine's]",
)
@click.option(
    "--grace",
    metavar="TIME",
    help=(
        "How late the job may be, and how long it may run.  "
        "[default: a tenth of the interval, from 1m to 1h]"
    ),
)
@agent_options
def add(agent: Client, as_json: bool, **fields: str | None) -> None:
    """Add a heartbeat, and print the URL that its job pings.

    If NAME exists, this changes its schedule and grace period. The URL stays the same.
    """
    if (fields["every"] is None) == (fields["cron"] is None):
        raise click.UsageError(
            "the job's schedule is required; give either --every or --cron, but not both"
        )
    if fields["cron"] is not None and fields["timezone"] is None:
        fields["timezone"] = _local_timezone()
    response = agent.request("POST", "/v1/heartbeats", "heartbeat", fields, ADD_TIMEOUT_SECONDS)
    added = _with_url(agent, response["heartbeat"])
    name, url = added["name"], added["ping_url"]
    summary = f"{'Added' if response['is_new'] else 'Updated'} {name}: {added['schedule']}"
    summary += f", with a grace period of {format_exact_duration(added['grace_seconds'])}."
    lines = [
        summary,
        _describe_next_ping(added),
        "",
        "Start the job with",
        f"  priomon heartbeat run {name} -- COMMAND",
        "or let it request this URL when it has succeeded:",
        f"  curl -fsS -m 10 --retry 5 -o /dev/null {url}",
        "Append /start, /fail or /EXIT_CODE to report more. Every agent accepts this path.",
    ]
    if is_loopback(urlsplit(url).hostname or ""):
        lines.append("This agent listens only on loopback, so other machines need another agent.")
    print_result(as_json, added, "\n".join(lines))


@heartbeat.command("list", epilog=examples("priomon heartbeat list --urls"))
@click.option("--urls", is_flag=True, help="Show the ping URLs. This needs admin rights.")
@agent_options
def list_heartbeats(agent: Client, urls: bool, as_json: bool) -> None:
    """Show the heartbeats and their states."""
    response = agent.request("GET", "/v1/heartbeats", "heartbeats")
    heartbeats = [_with_url(agent, each) for each in response["heartbeats"]]
    rows: list[Sequence[str]]
    if not urls:
        rows = [("name", "state", "schedule", "grace", "next ping", ""), *map(_row, heartbeats)]
    elif all(each["ping_url"] for each in heartbeats):
        rows = [(each["name"], each["ping_url"]) for each in heartbeats]
    else:
        raise click.ClickException(
            "only admins can see the URLs; run `priomon` as root or as the user who started the "
            "agent, or pass --key-file"
        )
    print_result(as_json, heartbeats, format_columns(rows) if heartbeats else NO_HEARTBEATS)


@heartbeat.command(epilog=examples("priomon heartbeat remove backup"))
@click.argument("name")
@agent_options
def remove(agent: Client, name: str, as_json: bool) -> None:
    """Remove a heartbeat. Its URL stops working."""
    response = agent.request("DELETE", _path(name), "removed")
    print_result(as_json, response, f"Removed {name}.")


@heartbeat.command(epilog=examples("priomon heartbeat pause backup"))
@click.argument("name")
@agent_options
def pause(agent: Client, name: str, as_json: bool) -> None:
    """Stop expecting pings until the heartbeat is resumed."""
    paused = _set_paused(agent, name, True)
    print_result(as_json, paused, f"Paused {name}. Undo this with `priomon heartbeat resume`.")


@heartbeat.command(epilog=examples("priomon heartbeat resume backup"))
@click.argument("name")
@agent_options
def resume(agent: Client, name: str, as_json: bool) -> None:
    """Expect pings again. Runs that failed or were missed until now raise no alert."""
    resumed = _set_paused(agent, name, False)
    print_result(as_json, resumed, f"Resumed {name}. {_describe_next_ping(resumed)}")


def _set_paused(agent: Client, name: str, paused: bool) -> Json:
    response = agent.request("POST", f"{_path(name)}/pause", "heartbeat", {"paused": paused})
    return _with_url(agent, response["heartbeat"])


def _path(name: str) -> str:
    return f"/v1/heartbeats/{quote(name, safe='')}"


def _with_url(agent: Client, entry: Json) -> Json:
    """Return a heartbeat's entry with the ping URL that the user should be shown.

    The URL is based on the address at which this command reached the agent. If that is a loopback
    address, the URL that the agent reported is preferred.
    """
    is_local = is_loopback(urlsplit(agent.url).hostname or "")
    if entry["ping_path"] is None or (is_local and entry["ping_url"]):
        return entry
    return entry | {"ping_url": agent.url + entry["ping_path"]}


def _row(entry: Json) -> Sequence[str]:
    grace = format_exact_duration(entry["grace_seconds"])
    due = _format_due(entry).removeprefix("due ")
    return entry["name"], entry["state"], entry["schedule"], grace, due, entry["reason"]


def _describe_next_ping(entry: Json) -> str:
    if entry["due_in_seconds"] is None:
        return f"Its state is {entry['state']}."
    return f"The next ping is {_format_due(entry)}."


def _format_due(entry: Json) -> str:
    seconds = entry["due_in_seconds"]
    if seconds is None:
        return ""
    if seconds < 0:
        return f"{format_duration(-seconds)} overdue"
    return f"due in {format_duration(seconds)}"


def _local_timezone() -> str:
    """Return the IANA name of this machine's time zone. Raises `click.UsageError` if unknown."""
    from tzlocal import get_localzone_name

    with suppress(LookupError, ValueError, OSError):
        if name := get_localzone_name():
            return name
    if time.timezone == 0 and not time.daylight:  # as in a container without time zone files
        return "UTC"
    raise click.UsageError(
        "cannot determine the name of this machine's time zone; "
        "give it with an option such as --timezone Europe/Berlin"
    )
