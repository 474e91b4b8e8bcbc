"""Runs the long-run test and prints the verdict.

The exit code is 1 if a delivery guarantee was broken.
"""

import gc
import os
import sys
import time
import traceback
from contextlib import ExitStack, closing
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from tests.longrun.checks import CHECK_EVENTS, CheckScenario
from tests.longrun.faults import FAULTS
from tests.longrun.hosts import World
from tests.longrun.judge import DAY, judge
from tests.longrun.scenario import EVENTS, Scenario
from tests.support.virtual_cluster import VirtualLoop

MAX_DUPLICATE_SHARE = 0.01
MAX_PRINTED_FINDINGS = 50
PROGRESS_DAYS = 10
MEMORY_FOLDER = Path("/dev/shm")  # the agents replace their state files far too often for a disk


def print_verdict(scenario):
    """Judge the run so far, print the result, and return whether it passed."""
    world, counts = scenario.world, scenario.counts
    verdict = judge(scenario.facts, scenario.notifications, world.time())
    for finding in verdict.findings[:MAX_PRINTED_FINDINGS]:
        print(
            f"{finding.time:10.1f} s  {finding.kind}: {' '.join(finding.alert).strip()}: "
            f"{finding.detail}"
        )
    if world.errors:
        traceback.print_exception(world.errors[0])
    lost, false, duplicates = (verdict.count(kind) for kind in ("lost", "false", "duplicate"))
    by_rule = ", ".join(f"{count} {rule}" for rule, count in verdict.incidents.most_common())
    totals = ", ".join(f"{count} {what}" for what, count in sorted(counts.items()))
    print(f"{world.time() / DAY:.0f} days, {totals}")
    print(
        f"{verdict.incidents.total()} incidents ({by_rule}), {verdict.notifications} notifications"
    )
    print(
        f"{lost} lost, {false} false, {duplicates} sent twice, {len(world.errors)} exceptions; "
        f"{time.process_time():.0f} s of CPU time"
    )
    print(f"trace hash {world.trace.hexdigest()}")
    return (
        not (lost or false or world.errors)
        and duplicates <= MAX_DUPLICATE_SHARE * verdict.notifications
    )


@click.command(help=__doc__)
@click.option(
    "--days",
    default=10,
    show_default=True,
    help="Eventful days. 10 cover every kind of event, and 190 are the full size.",
)
@click.option("--seed", default=1, show_default=True)
@click.option(
    "--checks",
    is_flag=True,
    help="Add shared checks, failing sites, machines that lose their uplink, and 5% packet loss.",
)
@click.option("--event", type=click.Choice(list(CHECK_EVENTS)), help="Use only this kind of event.")
@click.option("--fault", type=click.Choice(list(FAULTS)), help="Put a known fault into the agent.")
@click.option(
    "--log",
    type=click.File("w"),
    help="Write all facts, notifications and agent logs to this file.",
)
def main(days, seed, checks, event, fault, log):
    events = CHECK_EVENTS if checks else EVENTS
    if event is not None:
        if event not in events:
            raise click.UsageError(f"--event {event} needs --checks")
        events = {event: events[event]}

    def print_progress(day):
        if day % PROGRESS_DAYS == 0 and day < days:
            print(f"After {day} of {days} eventful days:")
            print_verdict(scenario)
            print(flush=True)

    gc.freeze()  # imported modules need not be scanned again and again
    gc.set_threshold(50_000)
    with ExitStack() as stack:
        folder = stack.enter_context(
            TemporaryDirectory(dir=MEMORY_FOLDER if MEMORY_FOLDER.is_dir() else None)
        )
        loop = VirtualLoop()
        world = World(loop, Path(folder), seed, log)
        scenario = (CheckScenario if checks else Scenario)(world, seed, events)
        for replacement in FAULTS[fault]() if fault else ():
            stack.enter_context(replacement)
        with world.installed(), closing(loop):
            loop.run_until_complete(scenario.run(days, print_progress))
    sys.exit(0 if print_verdict(scenario) else 1)


# The order of sets must not differ between runs of one seed.
if os.environ.get("PYTHONHASHSEED") != "0":
    os.execve(sys.executable, sys.orig_argv, os.environ | {"PYTHONHASHSEED": "0"})
main()
