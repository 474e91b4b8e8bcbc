"""The subcommand `alerts`: firing alerts, silences, rules and notification channels."""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import click

from priomon_core.formatting import format_duration
from priomon_node.cli import examples
from priomon_node.cli.common import Duration, agent_options, complete_machine_name

if TYPE_CHECKING:
    from priomon_node.client import Client

# Seconds that a test may take: longer than the agent waits for a channel.
TEST_TIMEOUT_SECONDS = 50.0
NO_CHANNEL_ADVICE = """\
no notification channel is set. Add one, for example with
  priomon alerts notify ntfy:my-secret-topic
and try it with `priomon alerts test`"""


class DefaultListGroup(click.Group):
    """A group whose command `list` needs no name."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Insert it where no command is named."""
        named = args and (not args[0].startswith("-") or args[0] in ctx.help_option_names)
        return super().parse_args(ctx, args if named else ["list", *args])


@click.group(
    cls=DefaultListGroup,
    epilog=examples(
        "priomon alerts",
        "priomon alerts notify ntfy:my-secret-topic",
        "priomon alerts test",
        "priomon alerts rule memory_full --above 90",
        "priomon alerts silence 'db-*' --for 2h --reason upgrade",
    ),
)
def alerts() -> None:
    """Show and silence alerts; set rules and notification channels.

    Without a command it lists them.
    """


@alerts.command("list", epilog=examples("priomon alerts --json | jq '.alerts[].text'"))
@agent_options
def list_alerts(agent: Client, as_json: bool) -> None:
    """Show the alerts, the silences and the channels."""
    found = agent.request("GET", "/v1/alerts", "alerts")
    lines = [*map(_alert, found["alerts"])]
    lines += map(_silence, found["silences"])
    if not any(alert["state"] == "firing" for alert in found["alerts"]):
        lines.insert(0, "no alerts are firing")
    lines += map(_channel, found["channels"])
    if not found["channels"]:
        lines.append(NO_CHANNEL_ADVICE)
    click.echo(json.dumps(found) if as_json else "\n".join(lines))


@alerts.command(
    "notify",
    epilog=examples(
        "priomon alerts notify ntfy:my-secret-topic",
        "priomon alerts notify --remove ntfy:my-secret-topic",
        "priomon alerts notify - < channels",
    ),
)
@click.argument("channels", nargs=-1, metavar="[CHANNEL]...")
@click.option("--remove", is_flag=True, help="Stop sending alerts through these channels.")
@agent_options
def notify(agent: Client, channels: Sequence[str], remove: bool, as_json: bool) -> None:
    """Set the alert channels of all machines.

    Without CHANNEL it shows them. Use - to read channels from standard input, one per line, and
    keep them out of the shell's history. --remove also takes a channel's name or id as the list
    shows it.
    """
    from priomon_node.cli.run import hide_from_process_list

    hide_from_process_list(*channels)
    given = [
        line.strip()
        for each in channels
        for line in (sys.stdin if each == "-" else [each])
        if line.strip()
    ]
    for line in given:
        agent.request(
            "POST", "/v1/alerts/channels", "channels", {"remove" if remove else "add": line}
        )
    found = agent.request("GET", "/v1/alerts", "channels")["channels"]
    click.echo(
        json.dumps(found) if as_json else "\n".join([*map(_channel, found)] or [NO_CHANNEL_ADVICE])
    )


@alerts.command(
    "rule",
    epilog=examples(
        "priomon alerts rule memory_full --above 90 --for 10m",
        "priomon alerts rule down off --nodes 'laptop-*'",
        "priomon alerts rule disk_full off --nodes media --subjects /srv/films",
        "priomon alerts rule long_queue critical --metric queue --above 100",
        "priomon alerts rule long_queue --remove",
    ),
)
@click.argument("name")
@click.argument("severity", required=False, type=click.Choice(["critical", "warning", "off"]))
@click.option("--metric", help="What is watched, for a rule of your own.")
@click.option("--above", metavar="VALUE", help="Fire from this value on.")
@click.option("--below", metavar="VALUE", help="Fire at this value and below.")
@click.option(
    "--within",
    metavar="TIME",
    help="Fire if it will be above the limit within this time, such as 12h.",
)
@click.option("--for", metavar="TIME", help="How long that must last, such as 10m.")
@click.option(
    "--nodes",
    metavar="PATTERNS",
    help="Only for machines such as 'db-*', or with a tag such as role=db.",
)
@click.option(
    "--subjects",
    metavar="PATTERNS",
    help="Only for the file systems at these mount points, such as /boot or '/mnt/*'.",
)
@click.option("--advice", metavar="TEXT", help="A sentence at the end of the message.")
@click.option("--remove", is_flag=True, help="Remove the rule that was set for these machines.")
@agent_options
def rule(agent: Client, name: str, remove: bool, as_json: bool, **keys: str | None) -> None:
    """Set a rule for all machines.

    NAME is a built-in rule, see `priomon alerts rules`, or a new one. It overrides the rules in
    each machine's settings file. Fields that you leave out keep their values; an empty value such
    as --advice '' resets one.
    """
    given = {key: value for key, value in keys.items() if value is not None}
    if not (given or remove):
        raise click.UsageError(f"say what to change, such as `priomon alerts rule {name} off`")
    if "subjects" in given:
        _require_subjects(agent)
    asked = {"rule": name, **given}
    if remove:
        asked = {
            "remove": name,
            "nodes": given.get("nodes", ""),
            "subjects": given.get("subjects", ""),
        }
    _show_rules(agent.request("POST", "/v1/alerts/rules", "rules", asked)["rules"], as_json, name)


@alerts.command("rules", epilog=examples("priomon alerts rules"))
@agent_options
def rules(agent: Client, as_json: bool) -> None:
    """Show the rules.

    If several rules have the same name, the first one that matches a node applies.
    """
    _show_rules(agent.request("GET", "/v1/alerts", "rules")["rules"], as_json)


def _show_rules(found: list[dict[str, Any]], as_json: bool, only: str = "") -> None:
    found = [rule for rule in found if only in ("", rule["rule"])]
    width = max([len(rule["rule"]) for rule in found], default=0)
    lines = []
    for rule in found:
        lasting = f", for {format_duration(rule['for_seconds'])}" if rule["for_seconds"] else ""
        scope = " on ".join(
            ", ".join(patterns) for patterns in (rule.get("subjects"), rule["nodes"]) if patterns
        )
        line = f"{rule['rule']:<{width}}  {rule['severity']:<8}  {rule['condition']}{lasting}"
        if scope:
            line += f" ({scope})"
        if rule.get("shared"):
            line += ", set for the cluster"
        if rule.get("unmatched"):
            line += f"; no machine matches {', '.join(rule['unmatched'])}"
        lines.append(line)
    click.echo(json.dumps(found) if as_json else "\n".join(lines))


@alerts.command("test", epilog=examples("priomon alerts test", "priomon alerts test ntfy"))
@click.argument("channel", required=False)
@agent_options
def test(agent: Client, channel: str | None, as_json: bool) -> None:
    """Send a test message, and show what the other side answered.

    It goes through CHANNEL, or through all. Ends with 1 if one of them fails.
    """
    asked = {} if channel is None else {"channel": channel}
    found = agent.request("POST", "/v1/alerts/test", "channels", asked, TEST_TIMEOUT_SECONDS)[
        "channels"
    ]
    click.echo(json.dumps(found) if as_json else "\n".join(map(_channel, found)))
    if not all(one["arrived"] for one in found):
        raise click.exceptions.Exit(1)


@alerts.command(
    "silence",
    epilog=examples(
        "priomon alerts silence 'db-*' --for 2h --reason upgrade",
        "priomon alerts silence role=web --for 30m",
        "priomon alerts silence media /srv/photos --for 7d",
        "priomon alerts silence 'db-*' --end",
    ),
)
@click.argument("nodes", shell_complete=complete_machine_name)
@click.argument("subject", required=False, default="")
@click.option("--rule", default="", help="Silence only this rule, such as memory_full.")
@click.option(
    "--for",
    "seconds",
    type=Duration(),
    default="1h",
    show_default=True,
    help="How long, such as 30m or 2h.",
)
@click.option("--reason", default="", help="Why, for others who look at the alerts.")
@click.option("--end", is_flag=True, help="End the silence instead.")
@agent_options
def silence(
    agent: Client,
    nodes: str,
    subject: str,
    rule: str,
    seconds: float,
    reason: str,
    end: bool,
    as_json: bool,
) -> None:
    """Silence the alerts of some machines for a while.

    NODES is a name, a pattern such as 'db-*', or a tag such as role=web. SUBJECT is a mount point,
    to silence only that file system. The silence applies on all agents; their pages still show the
    alerts.
    """
    asked: dict[str, Any] = {"nodes": nodes, "seconds": 0 if end else seconds, "reason": reason}
    if subject or rule:
        _require_subjects(agent)
        asked |= {"subject": subject, "rule": rule}
    found = agent.request("POST", "/v1/silences", "silences", asked)["silences"]
    text = f"{_target(asked)} is no longer silenced" if end else _silence(asked | {"reason": ""})
    click.echo(json.dumps(found) if as_json else text)


def _require_subjects(agent: Client) -> None:
    """Refuse to go on with an agent before 0.3, which would ignore the subject or rule and act on
    whole machines.
    """
    if not all("subjects" in rule for rule in agent.request("GET", "/v1/alerts", "rules")["rules"]):
        raise click.ClickException(
            "this agent can only act on whole machines; upgrade it to PrioMon 0.3 or later"
        )


def _target(silence: dict[str, Any]) -> str:
    target: str = silence["nodes"]
    if silence.get("subject"):
        target = f"{silence['subject']} on {target}"
    if silence.get("rule"):
        target = f"{silence['rule']} for {target}"
    return target


def _silence(silence: dict[str, Any]) -> str:
    line = f"{_target(silence)} is silenced for {format_duration(silence['seconds'])}"
    return f"{line}: {silence['reason']}" if silence["reason"] else line


def _alert(found: dict[str, Any]) -> str:
    line = f"{found['state']} for {format_duration(found['since_seconds'])}: {found['text']}"
    if found["ended_seconds"] is not None:
        line = f"resolved {format_duration(found['ended_seconds'])} ago: {found['text']}"
    if told := found["told"]:
        line += f" (notified {format_duration(told['seconds'])} ago)"
    return f"{line} (silenced)" if found["silenced"] else line


def _channel(found: dict[str, Any]) -> str:
    name: str = found.get("label", found["channel"])
    name += ", on all machines" if found.get("id") else ", on this machine"
    if found["arrived"] is None:  # other machines may well have used it
        return name
    return (
        f"{name}: {'worked' if found['arrived'] else 'failed'} "
        f"{format_duration(found['seconds'])} ago: {found['answer']}"
    )
