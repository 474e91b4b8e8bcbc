"""Time the agent's commands and HTTP routes, with some machines and with ten times as many.

    python -m benchmarks.agent.routes [--machines 30]

The other machines exist only in the agent's replica, as in idle_cost.py. A command's time includes
the agent's work, and a route's time the client's.
"""

import asyncio
import os
import sys
import time
from collections import defaultdict
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from resource import RUSAGE_CHILDREN, getrusage
from subprocess import DEVNULL, run
from tempfile import TemporaryDirectory
from unittest.mock import patch

import click

from benchmarks.agent import idle_cost
from benchmarks.tables import format_table
from priomon_node import run as agents
from priomon_node.client.http_client import Client
from priomon_node.network.keys import Keyring

COMMANDS = ("--help", "nodes", "show", "status", "alerts", "history", "settings", "export")
ROUTES = (
    *("/", "/text", "/metrics", "/v1/overview", "/v1/nodes", "/v1/nodes/measured", "/v1/status"),
    *("/v1/alerts", "/v1/happened", "/v1/history/measured", "/v1/checks", "/v1/heartbeats"),
    *("/v1/settings", "/v1/configuration", "/v1/http_sd"),
)
REQUESTS = 10  # to each route
FILESYSTEMS = 3


def read_clock() -> float:
    """Return the processor time (s) of this process and its finished children."""
    return time.process_time() + sum(getrusage(RUSAGE_CHILDREN)[:2])


def time_requests(port: int, folder: Path, costs: dict[str, list[float]]) -> None:
    """Add the processor time (s) of each command and route to `costs`."""
    variables = {name: value for name, value in os.environ.items() if "PRIOMON" not in name}
    variables["PRIOMON_URL"] = f"http://127.0.0.1:{port}"
    variables["PRIOMON_HTTP_COMMAND_TOKEN_FILE"] = str(folder / "admin.token")
    for command in COMMANDS:
        began = read_clock()
        run([sys.executable, "-m", "priomon", command], env=variables, stdout=DEVNULL, check=True)
        costs[f"priomon {command}"].append(read_clock() - began)
    for route in ROUTES:
        began = read_clock()
        for _ in range(REQUESTS):
            connection = HTTPConnection("127.0.0.1", port)
            connection.request("GET", route, headers={"Authorization": f"Bearer {idle_cost.TOKEN}"})
            response = connection.getresponse()
            response.read()
            connection.close()
            if response.status != 200:
                raise click.ClickException(f"{route} has status {response.status}")
        costs[f"GET {route}"].append((read_clock() - began) / REQUESTS)
    [key] = Keyring.load(folder / "cluster.key", {}).keys
    began = read_clock()
    for _ in range(REQUESTS):
        with closing(Client(variables["PRIOMON_URL"], idle_cost.TOKEN, key=key)) as client:
            client.request("GET", "/v1/nodes", "nodes")
    costs["GET /v1/nodes with a member's TLS"].append((read_clock() - began) / REQUESTS)


@click.command(help=__doc__)
@click.option("--machines", default=30, show_default=True)
def main(machines: int) -> None:
    """Run an agent for each size, and print a table."""
    costs: dict[str, list[float]] = defaultdict(list)

    async def measure(program: agents.Program, members: int, *_: object) -> None:
        agent, stores = program.agent, program.agent.node.stores
        program.transport.add_members(members - 1)
        agent.registry.update(agent.now_ns(), int(agent.unix_time()))
        for member in program.transport.members.values():
            entries = idle_cost.status_entries(member, FILESYSTEMS, 0)
            stores.merge(stores.status.table, entries, agent.now_ns())
        assert program.http is not None
        await asyncio.to_thread(time_requests, program.http.port, Path(folder), costs)

    for members in (machines, 10 * machines):
        with (
            TemporaryDirectory() as folder,
            patch.object(agents, "UdpTransport", idle_cost.PretendedNetwork),
            patch.object(idle_cost, "measure", measure),
        ):
            asyncio.run(idle_cost.main(Path(folder), members, 0, 0))
    rows = [
        [f"`{name}`", f"{small * 1e3:,.1f} ms", f"{large * 1e3:,.1f} ms", f"{large / small:.1f}"]
        for name, (small, large) in costs.items()
    ]
    print(format_table(["Request", f"{machines} machines", f"{10 * machines}", "Growth"], rows))


if __name__ == "__main__":
    main()
