"""Plays an outage with restarts around its end, and compares each agent's history with the truth.

As a script, this module judges the seeds FIRST to LAST: `python -m tests.support.recoveries 0 49`.
"""

import sys
from random import Random

from tests.support.programs import FakeChannel
from tests.support.recorded_cluster import RecordedCluster

VICTIM = "n0"
START_TOLERANCE_SECONDS = 6  # an idle machine's last sign of life precedes its failure
END_TOLERANCE_SECONDS = 3
FAULTS = ("crash", "kill", "freeze", "partition")
# Who is stopped: a peer across the return, or some or all machines soon after it.
RESTARTS = ("none", "absent peer", "victim", "peer", "all peers")


def play(seed, fault=None, restart=None):
    """Play one history, and return its violations."""
    dice = Random(seed)
    fault, restart = fault or dice.choice(FAULTS), restart or dice.choice(RESTARTS)
    # Without the absent peer, the others must still be a majority.
    peers = [f"n{number}" for number in range(1, 4 if restart == "absent peer" else 3)]
    with RecordedCluster(seed=seed, notify=[FakeChannel()]) as cluster:
        cluster.start(VICTIM, *peers)
        cluster.wait(dice.uniform(15, 25))
        began = cluster.now
        _break(cluster, fault)
        cluster.wait(dice.uniform(25, 35))
        if restart == "absent peer":
            cluster.stop(peers[0])
            cluster.wait(dice.uniform(2, 15))
        ended = cluster.now
        _repair(cluster, fault)
        cluster.wait(dice.uniform(20, 30))
        found = [*judge(cluster, began, ended, "after the return")]
        stopped = {"victim": [VICTIM], "peer": peers[:1], "all peers": peers}.get(restart, [])
        if stopped:
            how = "stop" if restart == "victim" else dice.choice(["stop", "kill"])
            for name in stopped:
                getattr(cluster, how)(name)
            cluster.wait(dice.uniform(1, 25))
        for name in dice.sample([VICTIM, *peers], len(peers) + 1):
            if not cluster[name].is_running:
                cluster.closed.discard(cluster[name].address)
                cluster.start(name)
        cluster.wait(15)
        found += judge(cluster, began, ended, "after the restart")
        cluster.wait(100)
        found += judge(cluster, began, ended, "in the end")
    return [f"{fault}, {restart}: {text}" for text in found]


def _break(cluster, fault):
    if fault in ("crash", "kill"):
        getattr(cluster, fault)(VICTIM)
        return
    cluster.isolate(VICTIM)
    if fault == "freeze":
        cluster[VICTIM].suspend()


def _repair(cluster, fault):
    cluster.isolate()
    if fault == "freeze":
        cluster[VICTIM].resume()
    elif fault != "partition":
        cluster.closed.discard(cluster[VICTIM].address)
        cluster.start(VICTIM)


def judge(cluster, began, ended, when):
    """Yield each agent's view that differs from the victim's one outage."""

    def is_start(at):
        return abs(at - began) <= START_TOLERANCE_SECONDS

    def is_end(at):
        return at is not None and abs(at - ended) <= END_TOLERANCE_SECONDS

    for host in cluster.running:
        where = f"{host.name} {when}, of {began:.0f} to {ended:.0f}"
        incidents = host.expect("GET", f"/v1/incidents?about={VICTIM}")["incidents"]
        outages = [
            it for each in incidents if each["id"] == f"down {VICTIM}" for it in each["periods"]
        ]
        if len(outages) != 1 or not (is_start(outages[0][0]) and is_end(outages[0][1])):
            yield f"{where}: the outages {outages}"
        if still_open := [each["id"] for each in incidents if each["ended"] is None]:
            yield f"{where}: {still_open} are still open"
        for event in host.expect("GET", "/v1/happened")["events"]:
            is_right = {"died": is_start, "returned": is_end, "missed": lambda at: False}
            at, kind = event["unix_seconds"], event["kind"]
            if VICTIM in event["nodes"] and kind in is_right and not is_right[kind](at):
                yield f"{where}: {event}"


if __name__ == "__main__":
    first, last = map(int, sys.argv[1:])
    violations = 0
    for seed in range(first, last + 1):
        for text in play(seed):
            violations += 1
            print(f"seed {seed}: {text}", flush=True)
    sys.exit(bool(violations))
