"""Run PrioMon and other monitoring tools on the same machines, and print a table of the results.

Needs Linux, root, and the packages that results/peers.md lists. Takes about 40 minutes.
"""

import argparse
import os
import re
import shutil
import signal
import sys
import time
from collections.abc import Iterable
from pathlib import Path

from benchmarks.peers.experiment import Experiment
from benchmarks.peers.monitors import MONITORS, PrioMon
from benchmarks.peers.testbed import Testbed, isolate
from priomon_core import __version__

ROOT = Path(__file__).parents[2]
NODES, SECONDS = 20, 60
GENERATED = re.compile(r"(?s)(?<=<!-- benchmarks.peers -->\n).*?(?=<!-- /benchmarks.peers -->)")

Columns = dict[str, dict[str, str]]  # by tool and measure


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python -m benchmarks.peers", description=__doc__)
    add = parser.add_argument
    add("--only", nargs="+", choices=MONITORS, default=list(MONITORS), help="the tools to run")
    add("--nodes", type=int, default=NODES, help="the number of machines, from 3 to 250")
    add("--seconds", type=float, default=SECONDS, help="how long to count traffic and CPU time")
    add("--priomon", default=Path(sys.executable).with_name("priomon"), help="the program's path")
    add("--write", action="store_true", help="update results/peers.md")
    options = parser.parse_args()
    PrioMon.program = str(Path(options.priomon).absolute())
    if not 3 <= options.nodes <= 250 or options.seconds < 1:
        parser.error("--nodes must be from 3 to 250, and --seconds at least 1")
    size = (set(options.only), options.nodes, options.seconds)
    if options.write and size != (set(MONITORS), NODES, SECONDS):
        parser.error("--write needs all tools, and the default --nodes and --seconds")
    if sys.platform != "linux" or os.geteuid():
        parser.error("run this as root on Linux, because it creates namespaces")
    for program in ("ip", "nft", "unshare", *(MONITORS[name].program for name in options.only)):
        if not shutil.which(program):
            parser.error(f"{program} is not installed; results/peers.md lists the packages")
    return options


def format_table(columns: Columns, rows: Iterable[str]) -> str:
    lines = [["", *columns], ["---"] * (len(columns) + 1)]
    lines += [[row, *(column[row] for column in columns.values())] for row in rows]
    return "".join(f"| {' | '.join(cells)} |\n" for cells in lines)


def publish(page: Path, text: str) -> None:
    before, after = GENERATED.split(page.read_text("utf-8"))
    page.write_text(f"{before}\n{text}\n{after}", "utf-8")


def main() -> None:
    options = parse_options()
    isolate()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit("interrupted"))
    monitors = [monitor for name, monitor in MONITORS.items() if name in options.only]
    columns: Columns = {monitor.name: {} for monitor in monitors}
    for monitor in monitors:
        with Testbed(options.nodes) as testbed:
            for row, value in Experiment(monitor, testbed, options.seconds).run():
                print(f"{time.strftime('%X')} {monitor.name}: {row}: {value}", file=sys.stderr)
                columns[monitor.name][row] = value
    table = format_table(columns, columns[monitors[0].name])
    print(table, end="")
    if options.write:
        caption = f"Measured on PrioMon {__version__}, on a host with {os.cpu_count()} cores."
        publish(ROOT / "results/peers.md", f"{table}\n{caption}\n")


if __name__ == "__main__":
    main()
