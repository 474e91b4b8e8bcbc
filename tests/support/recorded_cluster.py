"""Plays random faults on whole agents, and compares every agent's history with the raw samples.

The reference shares no code with the product. As a script, this module judges the seeds FIRST to
LAST, optionally at another period: `python -m tests.support.recorded_cluster 1000 1099 60`.
"""

import gc
import random
import sys
import time
from bisect import bisect_left
from collections import Counter, defaultdict
from itertools import product
from random import Random

from priomon_node.measure.system import Memory
from priomon_node.runtime.concurrency import DiskWorker, Worker
from tests.support.programs import Cluster
from tests.support.programs.hardware import SteadyLoad
from tests.support.programs.host import current_host

MAX_POINTS = 2000
BOUND, THRESHOLD, WAIT_SECONDS = 5, 80, 5
RULES = {"busy": {"metric": "cpu", "above": THRESHOLD, "for": f"{WAIT_SECONDS}s"}}
SETTLE_SECONDS, SETTLE_PERIODS = 108, 12  # after the last fault
SHIFT_SECONDS = 2  # by which a recorded value may be early or late
# While the tree is repaired, a change waits, and can take the time of the update that overtakes it.
LATE_PERIODS = 4
WRITE_SECONDS = 30  # an agent saves its values, and that it is running, this often
NOTICE_PERIODS = 15  # for a partition
CERTAIN_SECONDS, CERTAIN_PERIODS = 22, 3  # of high samples in a row, which must raise an incident


class RecordedCluster(Cluster):
    """Agents that keep a history, and whose CPU usage is set in `cpu`."""

    def __init__(self, features=("history", "alerts"), seed=0, **settings):
        settings = {"history": "10 MB", "alerts": RULES, "notify": None} | settings
        super().__init__(features, random_seed=seed, disable=["storage", "network"], **settings)
        self.cpu = defaultdict(lambda: 10)
        self.samples = defaultdict(list)  # (Unix seconds, value), by machine
        self.starts = defaultdict(list)
        self.period = settings.get("period", 1)

    def __enter__(self):
        def read(*_):
            name = current_host.get().name
            self.samples[name].append((self.now, self.cpu[name]))
            return {"cpu": self.cpu[name], "network": 2e5}

        super().__enter__()
        self.replace(SteadyLoad, "read", read)
        self.replace(Memory, "read", lambda *_: {"memory": 40})
        self.replace(DiskWorker, "call", Worker.call)  # so that peers get history at once
        random.seed(self.random.random())  # agents choose the peers that they ask
        return self

    def prepare(self, host):
        self.starts[host.name].append(self.now)

    @property
    def now(self):
        return self.start_time + self.loop.now

    @property
    def step(self):
        """The seconds between the points of a chart."""
        return int(self.loop.now) // MAX_POINTS + 1

    def sampled(self, name, start, end):
        samples = self.samples[name]
        first, last = (bisect_left(samples, (each,)) for each in (start, end))
        return [value for _, value in samples[first:last]]

    def chart(self, observer, name):
        """Return an agent's history of a machine since the cluster's start, step by step."""
        seconds = (int(self.loop.now) - 1) // self.step * self.step
        query = f"seconds={seconds}&until={self.start_time + seconds}&points={seconds // self.step}"
        return self[observer].expect("GET", f"/v1/history/{name}?{query}")

    def incidents(self, observer):
        """Return the ends of the incidents that an agent lists, by their ids and starts."""
        found = self[observer].expect("GET", "/v1/incidents")["incidents"]
        return {(each["id"], each["started"]): each["ended"] or self.now for each in found}


def play(seed, period=1):
    """Play one random history, and return its violations as (kind, text)."""
    dice = Random(seed)
    names = [f"n{number}" for number in range(dice.choice([2, 3, 3, 4, 5]))]
    crashes = defaultdict(list)
    ends = defaultdict(list)  # the times after which a machine knows that it did not run
    stretch = max(period / 5, 1)  # so that some faults last until a verdict, and others do not
    with RecordedCluster(seed=seed, period=period) as cluster:

        def work(seconds):
            for _ in range(0, seconds, 10):
                for name in names:
                    if dice.random() < 0.4:
                        cluster.cpu[name] = dice.choice([10, 25, 40, 60, 95])
                cluster.wait(10 * stretch)

        cluster.start_time += dice.randrange(300)  # the faults fall anywhere in a block
        cluster.start(*names)
        work(20)
        for _ in range(dice.randint(2, 5)):
            name = dice.choice(names)
            fault = dice.choice(["partition", "partition", "stop", "crash"])
            if fault == "partition":
                cluster.isolate(*dice.sample(names, dice.randint(1, len(names) // 2)))
            elif not cluster[name].is_running:
                cluster.start(name)
            else:
                getattr(cluster, fault)(name)
                ends[name].append(cluster.now + WRITE_SECONDS * (fault == "crash"))
                if fault == "crash":
                    crashes[name].append(cluster.now)
                if dice.random() < 0.6:
                    cluster.wait(dice.choice([1, 15 * stretch]))
                    cluster.start(name)
            work(dice.choice([30, 30, 60, 100]))
        cluster.isolate()
        cluster.start(*(name for name in names if not cluster[name].is_running))
        cluster.cpu.clear()
        cluster.wait(SETTLE_SECONDS + SETTLE_PERIODS * period)
        return [*judge_values(cluster, crashes, ends), *judge_incidents(cluster)]


def judge_values(cluster, crashes, ends):
    """Yield the agents that lack a sample of a machine, or show a value that it did not have."""
    for observer, name in product(cluster.agents, cluster.samples):
        chart = cluster.chart(observer, name)
        if chart["gaps"]:
            yield "open gap", f"{observer}: {chart['gaps']}"
        wrong = defaultdict(list)
        downtimes = list(zip(ends[name], cluster.starts[name][1:], strict=True))
        for second, mean in zip(chart["times"], chart["metrics"]["cpu"]["mean"], strict=True):
            early, late = second - SHIFT_SECONDS, second + cluster.step + SHIFT_SECONDS
            if mean is not None and any(off < early and late < on for off, on in downtimes):
                wrong["value in downtime"].append(second - cluster.start_time)
            if not is_certain(cluster, name, second, crashes[name]):
                continue
            near = cluster.sampled(name, second - LATE_PERIODS * cluster.period, late)
            if mean is None:
                wrong["gap"].append(second - cluster.start_time)
            elif not min(near) - BOUND <= mean <= max(near) + BOUND:
                wrong["wrong value"].append(second - cluster.start_time)
        for kind, seconds in wrong.items():
            yield kind, f"{observer}'s {name}: {len(seconds)} from {seconds[0]} to {seconds[-1]}"


def is_certain(cluster, name, second, crashes):
    """Return whether a machine's agent ran around a second, and had time to save its samples."""
    period = cluster.period
    start, end = second - 2 * period, second + 3 * period
    return (
        len(cluster.sampled(name, start, end)) >= 5
        and not any(start <= at <= end for at in cluster.starts[name])
        and not any(0 < at - second < WRITE_SECONDS + NOTICE_PERIODS * period for at in crashes)
    )


def judge_incidents(cluster):
    """Yield the agents that lack an incident which the samples or another agent have."""
    found = {observer: cluster.incidents(observer) for observer in cluster.agents}
    for observer, own in found.items():
        for incident in set().union(*found.values()) - own.keys():
            yield "missing incident", f"{observer}: {incident}"
        for name, samples in cluster.samples.items():
            periods = [(start, end) for (key, start), end in own.items() if key == f"busy {name}"]
            for at in find_certain_alerts(samples, cluster.period):
                if not any(start <= at <= end for start, end in periods):
                    yield (
                        "missing incident",
                        f"{observer}: {name} at {at - cluster.start_time:.0f} s",
                    )


def find_certain_alerts(samples, period):
    """Yield a time within each long run of high samples."""
    run = []
    for at, value in samples:
        run = [*run, at] if not run or at - run[-1] < 1.5 * period else [at]
        if value < THRESHOLD:
            run = []
        elif len(run) == CERTAIN_SECONDS // period + CERTAIN_PERIODS:
            yield at - SHIFT_SECONDS


if __name__ == "__main__":
    first, last, *period = map(int, sys.argv[1:])
    gc.freeze()  # searching the imported modules for garbage would take much of the time
    failures = Counter()
    for seed in range(first, last + 1):
        for kind, text in play(seed, *period):
            failures[kind] += 1
            print(f"seed {seed}: {kind}: {text}", flush=True)
    print(f"{dict(failures) or 'No violations'}; {time.process_time():.0f} s of CPU time")
    sys.exit(bool(failures))
