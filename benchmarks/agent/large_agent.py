"""Measure a whole agent among many healthy machines.

    python -m benchmarks.agent.large_agent [MACHINES...] [--against OTHER_CHECKOUT]

The agent runs in real time and as plain Python, with its alerts, history and state files. The other
members exist only in its replica, as in idle_cost.py. The cost of their datagrams is measured by
forwarding_cost.py, and added. Another checkout needs its own .venv, and runs side by side.
"""

import asyncio
import json
import os
import subprocess
import sys
import time
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from unittest.mock import patch

import click

from benchmarks.agent import forwarding_cost, idle_cost
from benchmarks.tables import format_table
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_node import run
from priomon_node.cluster.machines import list_machines

ROOT = Path(__file__).parents[2]
FILESYSTEMS = 3
WARM_UP_SECONDS = 60  # the first forecasts read the history of every machine
HEADINGS = ("Machines", "A leaf of the tree", "With seven children", "Of which alerts", "Memory")
# The shares of the updates that change CPU, memory and network. The default rules watch memory.
METRIC_WEIGHTS = (0.6, 0.05, 0.35)


async def publish_updates(program: run.Program, seconds: int) -> None:
    """Let a part of the other members publish a harmless value in each second."""
    random, replica = Random(seconds), program.agent.replica
    others = [slot for slot in range(len(replica.versions)) if slot != replica.own]
    count, began = round(forwarding_cost.PUBLISHING_SHARE * len(others)), time.monotonic()
    for second in range(1, seconds + 1):
        now = program.agent.now_ns()
        metrics = random.choices(range(len(METRIC_WEIGHTS)), METRIC_WEIGHTS, k=count)
        for slot, metric in zip(random.sample(others, count), metrics, strict=True):
            replica.versions[slot] += 1
            replica.latest.publish(slot, replica.versions[slot], [(metric, second % 20)], now)
        await asyncio.sleep(began + second - time.monotonic())


async def measure(program: run.Program, members: int, _: int, seconds: int) -> None:
    """Print the cells of one row as JSON."""
    agent, stores = program.agent, program.agent.node.stores
    program.transport.add_members(members - 1)
    agent.registry.update(agent.now_ns(), int(agent.unix_time()))
    for member in program.transport.members.values():
        entries = idle_cost.status_entries(member, FILESYSTEMS, 0)
        stores.merge(stores.status.table, entries, agent.now_ns())
        await asyncio.sleep(0)
    await publish_updates(program, WARM_UP_SECONDS)

    evaluate, evaluations = AlertEvaluator.evaluate, []

    def timed_evaluate(evaluator: AlertEvaluator) -> None:
        began = time.thread_time()
        evaluate(evaluator)
        evaluations.append(time.thread_time() - began)

    began = time.process_time()
    with patch.object(AlertEvaluator, "evaluate", timed_evaluate):
        await publish_updates(program, seconds)
    share, megabytes = (time.process_time() - began) / seconds, idle_cost.peak_megabytes()
    if sum(machine.is_live for machine in list_machines(agent)) != members:
        sys.exit("the agent has lost members; try again on an idle machine")
    receiving, sending = forwarding_cost.measure(members)
    shares = share + receiving, share + receiving + sending, sum(evaluations) / len(evaluations)
    print(json.dumps([*(f"{each:.2%}" for each in shares), f"{megabytes:.0f} MB"]))


def start_agent(python: str, checkout: Path, members: int, seconds: int) -> subprocess.Popen[bytes]:
    """Run `measure` in a new process, with the code of a checkout."""
    command = [python, "-P", __file__, "--agent", "--seconds", str(seconds), str(members)]
    # A checkout without benchmarks/agent gets that folder from this one.
    variables = {"PYTHONPATH": f"{checkout}{os.pathsep}{ROOT}", "PRIOMON_PURE": "1"}
    return subprocess.Popen(command, env=os.environ | variables, stdout=subprocess.PIPE)


@click.command(help=__doc__)
@click.argument("machines", type=int, nargs=-1)
@click.option("--against", type=click.Path(exists=True, resolve_path=True, path_type=Path))
@click.option("--seconds", default=60, show_default=True)
@click.option("--agent", "is_agent", is_flag=True, hidden=True)
def main(machines: tuple[int, ...], against: Path | None, seconds: int, is_agent: bool) -> None:
    """Run the agents, and print a table."""
    if is_agent:
        with (
            TemporaryDirectory() as folder,
            patch.object(run, "UdpTransport", idle_cost.PretendedNetwork),
            patch.object(idle_cost, "measure", measure),
        ):
            asyncio.run(idle_cost.main(Path(folder), machines[0], 0, seconds))
        return
    variants = {"": (sys.executable, ROOT)}
    if against is not None:
        variants[", other checkout"] = str(against / ".venv/bin/python"), against
    outputs = {}
    for count in machines or (500, 2000):
        agents = {name: start_agent(*each, count, seconds) for name, each in variants.items()}
        outputs |= {f"{count:,}{name}": agent.communicate()[0] for name, agent in agents.items()}
    if not all(outputs.values()):
        raise click.ClickException("an agent has failed")
    print(format_table(HEADINGS, [(name, *json.loads(text)) for name, text in outputs.items()]))


if __name__ == "__main__":
    main()
