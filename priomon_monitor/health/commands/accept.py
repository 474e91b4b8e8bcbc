"""The subcommand `accept`, which stops the alert about a known problem until it gets worse."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from priomon_node.cli import examples
from priomon_node.cli.common import (
    agent_options,
    complete_machine_name,
    format_columns,
    print_result,
)

if TYPE_CHECKING:
    from priomon_node.client.http_client import Client
    from priomon_node.runtime.types import Json


@click.command(
    epilog=examples("priomon accept nas md0", "priomon accept nas md0 --undo", "priomon accept")
)
@click.argument("machine", required=False, shell_complete=complete_machine_name)
@click.argument("item", required=False)
@click.option("--kind", help="The item's kind, such as container or zfs, if its name is ambiguous.")
@click.option("--undo", is_flag=True, help="Alert on the item again.")
@agent_options
def accept(
    agent: Client,
    as_json: bool,
    machine: str | None,
    item: str | None,
    kind: str | None,
    undo: bool,
) -> None:
    """Accept a known problem of a container, unit, array or disk.

    ITEM on MACHINE then raises no alert unless it gets worse. This ends when the item recovers.
    Without ITEM, this lists the accepted problems.

    To mute an alert for a set time, use `priomon alerts silence`.
    """
    if item is None:
        if undo or kind:
            raise click.UsageError("name a machine and an item, as in `priomon accept nas md0`")
        response = agent.request("GET", "/v1/accepted", "accepted")
        entries = [entry for entry in response["accepted"] if machine in (None, entry["node"])]
        print_result(as_json, response | {"accepted": entries}, _format_list(entries, machine))
        return

    body = {"node": machine, "name": item, "kind": kind or "", "undo": undo}
    response = agent.request("POST", "/v1/accepted", "accepted", body)
    changed = response["item"]
    if undo:
        text = f"{changed['name']} on {machine} is no longer accepted"
    else:
        text = f"Accepted on {machine}: {changed['reason']} It alerts again if it gets worse."
    print_result(as_json, response, text)


def _format_list(entries: list[Json], machine: str | None) -> str:
    if not entries:
        where = f" on {machine}" if machine else ""
        return f"no problem is accepted{where}; to accept one, run `priomon accept MACHINE ITEM`"
    rows = [("MACHINE", "KIND", "ACCEPTED AS")]
    for entry in entries:
        remark = "" if entry["applies"] else " It is now worse or unknown."
        rows.append((entry["node"], entry["kind"], entry["reason"] + remark))
    return format_columns(rows)
