"""The verbs that ask an agent, and what all such verbs share."""

from __future__ import annotations

import json
import logging
import os
import sys
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode, urlsplit

import click

from priomon_core.errors import PriomonError, SettingError
from priomon_core.formatting import format_duration, format_quantity
from priomon_core.identity import is_plain_name
from priomon_core.metrics import CHECK_UNIT
from priomon_node import default_paths
from priomon_node.cli import examples
from priomon_node.cluster import choose_node, connect, describe_address, host_of
from priomon_node.network.keys import Keyring
from priomon_node.network.tokens import (
    TOKEN_VARIABLES,
    Permission,
    derive_local_token,
    derive_token,
    find_local_token,
    find_token,
)
from priomon_node.settings.values import RawValue, format_megabytes, parse_duration
from priomon_node.slow_lines import describe_slow_line

if TYPE_CHECKING:
    from priomon_node.client import Client, Json
    from priomon_node.top.sources import Source

QUERY_MARGIN_SECONDS = 5.0  # seconds beyond the deadline of a query
# parts of the status that are shown in other words
STATUS_KEYS_SHOWN_SEPARATELY = (
    "counters",
    "unready",
    "machine",
    "problems",
    "keys",
    "history",
    "channels",
    "data",
    "failing",
    "unmeasured",
    "paths",
    "slow_lines",
)
READING_COLUMNS = ("metric", "value", "between", "age")


class Duration(click.ParamType):  # type: ignore[type-arg]
    """Seconds, written as in a settings file: 90s, 30m, 2h or 1d."""

    name = "time"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        try:
            if seconds := parse_duration(RawValue(str(value), "option")):
                return seconds
        except SettingError as error:
            self.fail(str(error), param, ctx)
        self.fail("expected a time above 0", param, ctx)


def agent_options(command: Callable[..., None]) -> Callable[..., None]:
    """Options that all verbs share. The command gets a `Client` and `as_json`."""

    @click.option(
        "--url",
        default=lambda: default_paths.local_agent_url(os.environ),
        envvar="PRIOMON_URL",
        show_default=default_paths.DEFAULT_URL,
        show_envvar=True,
        help="Where the agent answers.",
    )
    @click.option(
        "--token-file",
        type=click.Path(path_type=Path),
        envvar=TOKEN_VARIABLES,
        show_envvar=True,
        help="Its token.",
    )
    @click.option(
        "--key-file",
        type=click.Path(path_type=Path),
        help="The cluster's key, which does as well; usually it is found.",
    )
    @click.option(
        "--ca-file",
        type=click.Path(path_type=Path),
        envvar="PRIOMON_CA_FILE",
        show_envvar=True,
        help="Its certificate, or its authority's, if the system does not trust it.",
    )
    @click.option("--json", "as_json", is_flag=True, help="Print JSON.")
    @wraps(command)
    def wrapped(
        url: str,
        token_file: Path | None,
        key_file: Path | None,
        ca_file: Path | None,
        **arguments: Any,
    ) -> None:
        from priomon_node.client import Client

        if urlsplit(url).scheme not in ("http", "https") or not urlsplit(url).netloc:
            raise click.UsageError(
                f"--url {url}: expected something like {default_paths.DEFAULT_URL}"
            )
        ring = Keyring.load(key_file, {}) if key_file else None
        token = (
            derive_token(ring.keys[0], Permission.COMMAND)
            if ring
            else find_token(os.environ, Permission.COMMAND, token_file)
        )
        local_token = (
            derive_local_token(ring.keys[0]) if ring else find_local_token(os.environ, token_file)
        )
        with closing(Client(url, token, ca_file, local_token=local_token)) as client:
            command(client, **arguments)

    return wrapped


def complete_machine_name(
    context: click.Context, parameter: click.Parameter, incomplete: str
) -> list[str]:
    """The names of machines that begin with `incomplete`, as this machine's agent knows them, for
    the Tab key.
    """
    with suppress(PriomonError), connect() as client:
        known = client.request("GET", "/v1/nodes", "nodes", patience=1.0)["nodes"]
        return [
            node["name"]
            for node in known
            if node["name"].startswith(incomplete) and is_plain_name(node["name"])
        ]
    return []


def _show(as_json: bool, document: object, text: str) -> None:
    click.echo(json.dumps(document) if as_json else text)


@click.command(epilog=examples("priomon nodes", "priomon nodes --json | jq '.nodes[].name'"))
@agent_options
def nodes(agent: Client, as_json: bool) -> None:
    """Show all machines, those that need attention first.

    * marks the one that answers. If machines run different releases of PrioMon, each says which.
    """
    from priomon_node.display.table import with_listed_metrics

    # This verb's former name, with what it printed.
    if as_json and click.get_current_context().info_name == "members":
        click.echo(json.dumps(agent.request("GET", "/v1/nodes", "nodes")["nodes"]))
        return
    found = agent.request("GET", "/v1/overview", "headline")
    shown = with_listed_metrics(found)
    metrics = shown["metrics"]
    releases = [
        node["release"] or ("-" if node["age_seconds"] is None else "older")
        for node in shown["nodes"]
    ]
    tags = [
        ", ".join(f"{tag}={value}" for tag, value in node["tags"].items())
        for node in shown["nodes"]
    ]
    more = {"release": releases} if len({*releases} - {"-"}) > 1 else {}
    more |= {"tags": tags} if any(tags) else {}
    rows = [
        (
            "*" if node["self"] else "",
            node["name"],
            node["state"] or "-",
            *(
                "-" if value is None else format_quantity(value[0], metric["unit"])
                for value, metric in zip(node["values"], metrics, strict=True)
            ),
            _age(node["age_seconds"]),
            describe_address(node),
            *cells,
        )
        for node, *cells in zip(shown["nodes"], *more.values(), strict=True)
    ]
    table = format_columns(
        [
            ("", "name", "state", *(metric["name"] for metric in metrics), "age", "address", *more),
            *rows,
        ]
    )
    notices = [f"  {notice['text']}" for notice in found["notices"]]
    _show(as_json, found, "\n".join([found["headline"], *notices, "", table]))


@click.command(epilog=examples("priomon show web-3", "priomon show --json"))
@click.argument("node", required=False, shell_complete=complete_machine_name)
@agent_options
def show(agent: Client, node: str | None, as_json: bool) -> None:
    """Show a machine's values and how exact they are.

    Without NODE it shows those of all.

    "between" is where the true value lies, unless a newer publication has not arrived yet.
    """
    nodes = agent.request(
        "GET", f"/v1/nodes/{quote(node, safe='')}" if node else "/v1/nodes", "nodes"
    )["nodes"]
    rows = [
        (known["name"], *_reading(metric, reading))
        for known in nodes
        for metric, reading in known["metrics"].items()
    ]
    _show(as_json, nodes, format_columns([("node", *READING_COLUMNS), *rows]))


@click.command(epilog=examples("priomon why web-3", "priomon why web-3 --json | jq .accusers"))
@click.argument("node", shell_complete=complete_machine_name)
@agent_options
def why(agent: Client, node: str, as_json: bool) -> None:
    """Explain why a machine counts as alive, suspect or dead.

    It says who accused NODE, and when it was heard last.
    """
    answer = agent.request("GET", f"/v1/why/{quote(node, safe='')}", "why")
    _show(as_json, answer["why"], "\n".join(answer["told"]))


@click.command(
    epilog=examples("ssh $(priomon pick)", "priomon pick 'memory < 80' --by network --name 'gpu-*'")
)
@click.argument("conditions", nargs=-1, metavar="[CONDITION]...")
@click.option("--by", default="cpu", show_default=True, help="The metric that counts as load.")
@click.option("--name", default="*", help="Only machines with a name like this.")
@click.option(
    "--address",
    "by_address",
    is_flag=True,
    help="Print the machine's address, for names that do not resolve.",
)
@agent_options
def pick(
    agent: Client, conditions: tuple[str, ...], by: str, name: str, by_address: bool, as_json: bool
) -> None:
    """Print the name of the least loaded machine.

    A machine must meet every CONDITION, such as 'memory < 80'. If several are about equally loaded,
    one of them is chosen at random.
    """
    found = choose_node(agent.request("GET", "/v1/overview", "headline"), conditions, by, name)
    if not (is_plain_name(found["name"]) or (by_address and not as_json)):
        advice = "take its address with --address, or give it another name with --name"
        raise click.ClickException(
            f"the only machine that fits has a name that a shell may misread; {advice}"
        )
    _show(as_json, found, host_of(found) if by_address else found["name"])


@click.command(
    epilog=examples("priomon query web-3", "priomon query web-3 --level 'agree(3)' --json")
)
@click.argument("node", shell_complete=complete_machine_name)
@click.option(
    "--level",
    default="majority",
    show_default=True,
    help="local, from(N), majority, all or agree(N).",
)
@click.option(
    "--deadline",
    type=click.FloatRange(0, 60, min_open=True),
    default=2.0,
    show_default=True,
    help="Seconds to try for.",
)
@agent_options
def query(agent: Client, node: str, level: str, deadline: float, as_json: bool) -> None:
    """Ask other machines for the newest values of NODE.

    Ends with 1 if the level was not met in time; what is then shown is partial.
    """
    asked = urlencode({"level": level, "deadline": deadline})
    answer = agent.request(
        "GET",
        f"/v1/query/{quote(node, safe='')}?{asked}",
        "query",
        patience=QUERY_MARGIN_SECONDS + deadline,
    )["query"]
    responders = [
        (one["name"], str(one["version"]), _age(one["age_seconds"])) for one in answer["responders"]
    ]
    text = [
        format_columns(
            [
                READING_COLUMNS,
                *(_reading(metric, reading) for metric, reading in answer["metrics"].items()),
            ]
        ),
        (
            f"version {answer['version']}, from {answer['from']}, "
            f"after {answer['latency_seconds'] * 1e3:.1f} ms"
        ),
        format_columns([("answered", "version", "age"), *responders]),
    ]
    _show(as_json, answer, "\n".join(text))
    if answer["partial"]:
        raise click.ClickException(
            f"partial: {len(responders)} other nodes answered, "
            f"which does not meet the level {answer['level']}"
        )


@click.command(epilog=examples("priomon watch --json"))
@agent_options
def watch(agent: Client, as_json: bool) -> None:
    """Print machines that join, leave or need attention, until Ctrl-C.

    With --json it prints every event, one object per line.
    """
    from priomon_node.logs import BriefHandler, style_for

    lines = BriefHandler(sys.stdout, logging.Filter())
    with suppress(KeyboardInterrupt):
        for event in agent.events():
            if as_json:
                click.echo(json.dumps(event))
            elif not (kind := style_for(name := event.pop("event"), event)).covered_by_alert:
                lines.emit(
                    logging.makeLogRecord(
                        {
                            "name": "priomon_node",
                            "msg": name,
                            "levelno": kind.level,
                            "fields": event,
                        }
                    )
                )
                lines.flush()


@click.command(epilog=examples("priomon status --json | jq .counters"))
@agent_options
def status(agent: Client, as_json: bool) -> None:
    """Show the agent itself and what it counted."""
    answer = agent.request("GET", "/v1/status", "counters")
    shown = {
        name: value
        for name, value in answer.items()
        if name not in STATUS_KEYS_SHOWN_SEPARATELY and value not in (None, [])
    }
    shown["uptime_seconds"] = f"{answer['uptime_seconds']:.0f}"
    shown["ready"] = "yes" if answer["unready"] is None else f"no: {answer['unready']}"
    for problem in answer["problems"]:
        parts = (problem["cause"], problem["peer"], f"likely because {problem['likely']}")
        shown[f"problem: {problem['what']}"] = ", ".join(filter(None, parts))
    shown |= {f"not measured: {each['what']}": each["why"] for each in answer.get("unmeasured", ())}
    shown |= {
        f"failing: {part['part']}": f"{part['failures']} times, {part['reason']}"
        for part in answer.get("failing", ())
    }
    shown |= {f"path to {announced}": used for announced, used in answer.get("paths", {}).items()}
    shown |= {
        f"slow line: {line['node']}": describe_slow_line(line)
        for line in answer.get("slow_lines", ())
        if line["bottleneck"]
    }
    for key in answer["keys"]:
        opened = key["opened_seconds"]
        shown[f"key {key['id']}"] = (
            "decrypted no datagram yet"
            if opened is None
            else f"decrypted a datagram {opened:.1f} s ago"
        )
    if (history := answer["history"]) is not None:
        shown["history"] = (
            f"{history['bytes'] / 1e6:.1f} MB"
            if history["problem"] is None
            else f"fails: {history['problem']}"
        )
    spent, budget, smallest = (
        answer["data"][f"{name}_bytes"] for name in ("spent", "budget", "smallest")
    )
    shown["data this month"] = format_quantity(spent, "B") + (
        f" of {format_quantity(budget, 'B')}" if budget else ""
    )
    if smallest:
        shown["data budget"] = (
            f"too small for {answer['nodes']} machines; give it at least --data "
            f"{format_megabytes(smallest)}/month"
        )
    shown |= {
        f"channel {each['channel']}": f"fails: {each['answer']}"
        for each in answer["channels"]
        if each["arrived"] is False
    }
    shown["memory"] = _used(answer["machine"]["memory"])
    shown |= {
        f"storage {disk['path']}": f"{_used(disk)}, {disk['percent']:.0f} % full"
        for disk in answer["machine"]["storage"]
    }
    rows = [
        (name.replace("_", " "), str(content))
        for name, content in (shown | answer["counters"]).items()
    ]
    _show(as_json, answer, format_columns(rows))


@click.command(epilog=examples("priomon forget old-laptop"))
@click.argument("node", shell_complete=complete_machine_name)
@agent_options
def forget(agent: Client, node: str, as_json: bool) -> None:
    """Remove a machine that will not come back.

    NODE is removed from the cluster and raises no more alerts. If it starts again, it rejoins.
    """
    answer = agent.request("DELETE", f"/v1/nodes/{quote(node, safe='')}", "forgotten")
    _show(as_json, answer, f"{node} is no longer in the cluster")


@click.command(epilog=examples("priomon leave --url http://127.0.0.1:7947"))
@agent_options
def leave(agent: Client, as_json: bool) -> None:
    """Stop the agent, and leave the cluster for good.

    An agent that ends otherwise is expected back.
    """
    _show(
        as_json,
        agent.request("POST", "/v1/leave", "leaving"),
        f"the agent at {agent.url} is leaving",
    )


@click.command(epilog=examples("priomon healthcheck --url http://127.0.0.1:7947"))
@agent_options
def healthcheck(agent: Client, as_json: bool) -> None:
    """Exit with 0 if the agent is healthy, else with 1."""
    _show(as_json, agent.request("GET", "/healthz", "healthy"), "healthy")


def format_columns(rows: Sequence[Sequence[str]]) -> str:
    """Rows in columns as wide as their longest cell."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)


def _age(seconds: float | None) -> str:
    return "-" if seconds is None else f"{seconds:.1f} s"


def _used(space: dict[str, int]) -> str:
    return f"{space['used_bytes'] / 1e9:.1f} of {space['size_bytes'] / 1e9:.1f} GB"


def _reading(metric: str, found: dict[str, Any]) -> tuple[str, ...]:
    """A metric's cells under `READING_COLUMNS`."""
    if found["missing_seconds"] is not None:
        return (
            metric,
            "-",
            f"not measured for {found['missing_seconds']:.0f} s",
            _age(found["age_seconds"]),
        )
    from priomon_node.display.table import format_reading

    unit, between = found["unit"], "-"
    if found["low"] is not None and unit != CHECK_UNIT:
        between = (
            f"{format_quantity(found['low'], unit).removesuffix(f' {unit}')} to "
            f"{format_quantity(found['high'], unit)}"
        )
    return metric, format_reading(found["value"], unit), between, _age(found["age_seconds"])


@click.command(epilog=examples("priomon top", "priomon top --once | grep db-"))
@click.option("--once", is_flag=True, help="Print one picture and end.")
@agent_options
def top(agent: Client, as_json: bool, once: bool) -> None:
    """Show all machines live.

    Press ? there for help. Where there is no terminal it prints one picture.
    """
    from priomon_node.top.sources import AgentSource

    source = AgentSource(agent)
    overview = source.overview()
    if as_json:
        click.echo(json.dumps(overview))
    else:
        _draw(source, overview, once)


@click.command()
@agent_options
def default_view(agent: Client, as_json: bool) -> None:
    """Show all machines that the agent here knows, or this machine if there is none."""
    from priomon_node.top.sources import AgentOrThisMachine, AgentSource

    source = AgentOrThisMachine(AgentSource(agent))
    _draw(source, source.overview())


def _draw(source: Source, overview: Json, once: bool = False) -> None:
    terminal = sys.stdout.isatty() and os.environ.get("TERM") != "dumb"
    if terminal and sys.stdin.isatty() and not once:
        from priomon_node.top.screen import run_screen

        run_screen(source, overview)
        return
    from priomon_node.display.table import render_page
    from priomon_node.display.text import line_formatter

    write = line_formatter(os.environ, sys.stdout.encoding, terminal)
    for line in render_page(overview, os.get_terminal_size().columns if terminal else 0):
        click.echo(write(line))


NO_INVITATION = "this machine has no open invitation; ask the one that printed the line"


@click.command(
    epilog=examples(
        "priomon invite", "priomon invite --for 7d --uses 50", "priomon invite | ssh web-2 sh"
    )
)
@click.option(
    "--for",
    "seconds",
    type=Duration(),
    default="1h",
    show_default=True,
    help="How long it can be used.",
)
@click.option(
    "--uses",
    type=click.IntRange(1),
    default=10,
    show_default=True,
    help="How many machines it lets in.",
)
@click.option(
    "--list",
    "listed",
    is_flag=True,
    help="Show the open invitations of this machine and who used them.",
)
@click.option("--end", is_flag=True, help="End the open invitations of this machine.")
@agent_options
def invite(
    agent: Client, as_json: bool, seconds: float, uses: int, listed: bool, end: bool
) -> None:
    """Print a line that makes another machine join the cluster.

    Paste it there. Anyone who has the line can join until it expires, so treat it like a password.
    """
    if end:
        answer = agent.request("DELETE", "/v1/invitations", "ended")
        text = (
            f"ended {answer['ended']}; no machine can join with them any more"
            if answer["ended"]
            else NO_INVITATION
        )
    elif listed:
        answer = agent.request("GET", "/v1/invitations", "invitations")
        text = "\n".join(map(_invitation_line, answer["invitations"])) or NO_INVITATION
    else:
        answer = agent.request(
            "POST", "/v1/invitations", "invitation", {"seconds": seconds, "uses": uses}
        )["invitation"]
        text = answer["line"]
        limits = (
            f"{format_duration(seconds)} and "
            f"{'one machine' if uses == 1 else f'up to {uses} machines'}"
        )
        click.echo(
            f"Paste this on the next machine, once PrioMon is there. It works for {limits}.\n",
            err=True,
        )
    click.echo(json.dumps(answer) if as_json else text)


def _invitation_line(invitation: dict[str, Any]) -> str:
    """An open invitation in a line."""
    joined = invitation["joined"]
    who = f": {', '.join(joined)}" if joined else ""
    return (
        f"open for {format_duration(invitation['ends_in_seconds'])} more, "
        f"used by {len(joined)} of {invitation['uses']} machines{who}"
    )
