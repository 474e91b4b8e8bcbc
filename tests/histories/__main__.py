"""Plays random histories, and prints the violations by kind. It exits with 1 if there are any."""

import argparse
import gc
import sys
import time
from collections import Counter, defaultdict
from contextlib import suppress
from pathlib import Path

from tests.histories import clones, player
from tests.histories.history import PERIOD_SECONDS, History, generate
from tests.histories.shrink import shrink


def parse_seeds(text):
    first, _, last = text.partition("..")
    return range(int(first), int(last or first) + 1)


def parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.histories", description=__doc__)
    add = parser.add_argument
    add("--seeds", type=parse_seeds, default="1..20", metavar="A..B", help="default: 1..20")
    add("--clones", action="store_true", help="play histories in which a machine is cloned")
    add("--period", type=int, default=PERIOD_SECONDS, help="in seconds; default: %(default)s")
    add("--file", type=Path, help="play the printed history in this file instead")
    add("--timeline", action="store_true", help="print the steps, messages and agents' logs")
    add("--shrink", action="store_true", help="print a short history for each kind of violation")
    return parser.parse_args()


def shrink_to(kind, history, play):
    return shrink(history, lambda each: kind in {found.kind for found in play(each).violations})


def main():
    arguments = parse_arguments()
    create, play = (clones.generate, clones.play) if arguments.clones else (generate, player.play)
    histories = {
        f"seed {seed}": create(seed)._replace(period=arguments.period) for seed in arguments.seeds
    }
    if arguments.file:
        histories = {arguments.file.name: eval(arguments.file.read_text(), {"History": History})}
    gc.freeze()  # searching the imported modules for garbage would take much of the time
    failures = defaultdict(list)
    alerts = Counter()
    played = 0
    with suppress(KeyboardInterrupt):  # Ctrl-C ends a long run with the results so far
        for label, history in histories.items():
            if arguments.timeline:
                print(f"{label}: {history.machines}")
            judge = play(history, sys.stdout if arguments.timeline else None)
            played += 1
            alerts += judge.alerts
            first_of_kind = {each.kind: each for each in reversed(judge.violations)}
            for kind, violation in reversed(first_of_kind.items()):
                failures[kind].append(label)
                print(f"{label} ({history.machines}): {violation}", flush=True)

    failed = {label for labels in failures.values() for label in labels}
    print(f"{len(failed)} of {played} histories fail; {time.process_time():.0f} s of CPU time")
    print("Alerts:", ", ".join(f"{count} {rule}" for rule, count in alerts.most_common()) or "none")
    for kind, labels in failures.items():
        print(f"{kind}: {', '.join(labels)}")
        if arguments.shrink:
            shortest = min((histories[label] for label in labels), key=lambda each: len(each.steps))
            print(shrink_to(kind, shortest, play), flush=True)
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
