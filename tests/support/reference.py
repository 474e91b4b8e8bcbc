"""A slow, obvious reference for the measures, which shares no code with them.

A SimPy process looks at every node's view at random times, and keeps plain lists.
"""

import math
from collections import Counter, defaultdict
from itertools import count, permutations
from random import Random

import numpy as np

from tests.support import bare

WARM_UP = 3  # s


def random_scenario(seed):
    """Return the settings of a small run. Three consecutive seeds have all kinds of faults."""
    random = Random(seed)
    faults = [
        {"kind": "crash", "nodes": "node0", "back_after": 3},
        {"kind": "restart", "nodes": "node0"},
        {"kind": "leave", "nodes": "node0", "back_after": 2},
        {"kind": "pause", "nodes": "node1", "lasts": 4},
        {"kind": "starve", "nodes": "node1", "lasts": 6, "blocked": 1, "running": 0.5},
        {"kind": "crash", "nodes": "node1"},
        {"kind": "partition", "nodes": 2, "lasts": 6},
        {"kind": "degrade", "nodes": 2, "lasts": 8, "conditions": {"latency": "900 ms"}},
        {"kind": "churn", "steady": False, "nodes": "node[23]", "per_minute": 15, "down": 2},
        {"kind": "spike", "exact": False, "nodes": 2, "metric": "cpu", "value": 100, "lasts": 5},
        {"kind": "skew", "nodes": "node4", "rate": 1.3},
    ]
    return bare.UNCHECKED | {
        "seed": seed,
        "nodes": 5,
        "duration": 30,
        "start": random.choice(["cold", "known"]),
        "sample_every": random.choice([0.5, 1, 3]),
        "gossip": {"strategy": random.choice(["tree", "scuttlebutt"])},
        "detection": {"detector": random.choice(["none", "swim"])},
        "network": {"latency": random.choice([0.01, 0.2]), "loss": random.choice(["0%", "20%"])},
        "workload": {"kind": "synthetic", "every": random.choice([0.7, 1, 2])},
        "metrics": {
            "cpu": {"alarm": 30, "priority": random.choice(["critical", "high", "low"])},
            "memory": {"enabled": False},
            "storage": {"enabled": False},
        },
        "measure": {"after": WARM_UP, "every": 1},
        "faults": [each | {"at": random.randint(40, 200) / 10} for each in faults[seed % 3 :: 3]],
    }


def run_with_reference(settings, looks_per_second=100):
    """Return the key `truth` of a run's summary, and the `Reference` that watched the run."""
    reference = Reference()
    processes = [watch_with(reference, looks_per_second)]
    return bare.run(**settings, processes=processes, quiet=True).truth, reference


def watch_with(reference, looks_per_second=100):
    """Return a SimPy process that lets a `Reference` look at a run."""

    def watch(env, cluster):
        random = Random(0)
        for period in count():  # one look in each period keeps the reference's own noise small
            yield env.timeout((period + random.random()) / looks_per_second - env.now)
            reference.look(env.now, cluster)

    return watch


def distance(metric, a, b):
    """Return the difference of two values in error bounds."""
    if a is None or math.isnan(a):
        return math.inf
    return round(abs(metric.position(a) - metric.position(b)), 9)  # exactly one bound is common


class Reference:
    """Follows the values of `origins`, or of all nodes. The results are by the metric's name."""

    def __init__(self, origins=None):
        self.origins = origins
        self.verdicts = defaultdict(Counter)  # "within", or the cause
        self.errors = defaultdict(list)
        self.changes, self.missed, self.alarms = Counter(), Counter(), Counter()
        self._reactions = defaultdict(list)  # [seconds, whether the receiver knows]
        self._under_way = []
        self._before = {}
        self._now, self._receivers = 0, set()

    def look(self, now, cluster):
        driver, names = cluster._driver, cluster.nodes
        metrics = driver.publications.declared
        true = read_true_values(driver.workload, driver.now).tolist()
        awake = [node for node in range(len(names)) if driver.is_awake(node)]
        published = [cluster.view(name, name) for name in names]
        origins = self.origins or range(len(names))
        for observer, node in permutations(awake if now >= WARM_UP else [], 2):
            if node not in origins:
                continue
            view = cluster.view(names[observer], names[node])
            sample = cluster.measured(names[node]) if published[node] else {}
            stages = {"within": view, "network": published[node], "filter": sample}
            for metric, value in zip(metrics, true[node], strict=True):
                name = metric.name
                good = (
                    key for key in stages if distance(metric, stages[key].get(name), value) <= 1
                )
                self.verdicts[name][next(good, "sampling")] += 1
                if name in view:
                    self.errors[name].append(abs(view[name] - value))

        receivers = {driver.slots[node] for node in awake}
        self._now, self._receivers = now, receivers
        for node, slot in enumerate(driver.slots):
            if node in origins and driver.running[node] and published[node]:
                update = slot, int(driver.versions[slot, slot]), receivers - {slot}
                for metric, value in zip(metrics, true[node], strict=True):
                    self._follow(now, metric, value, published[node][metric.name], *update)
        for entry in list(self._under_way):
            began, slot, version, receiver, reaction = entry
            reaction[:] = now - began, driver.versions[receiver, slot] >= version
            if reaction[1] or receiver not in receivers or slot not in driver.slots:
                self._under_way.remove(entry)

    def _follow(self, now, metric, value, published, slot, version, receivers):
        name = metric.name
        old_value, old_published, began = self._before.get((slot, name), (value, published, None))
        if metric.alarm is not None and now >= WARM_UP:
            self.alarms[name] += (old_value >= metric.alarm) != (value >= metric.alarm)
        if began is None and distance(metric, old_published, value) >= 1:
            began = now
        is_sent, is_outside = published != old_published, distance(metric, published, value) >= 1
        if began is not None and (is_sent or not is_outside):
            if began >= WARM_UP:
                self.changes[name] += 1
                self.missed[name] += not is_sent
                for receiver in receivers if is_sent else ():
                    self._reactions[name].append(reaction := [])
                    self._under_way.append((began, slot, version, receiver, reaction))
            began = None
        self._before[slot, name] = value, published, began

    def share(self, name, verdict):
        return self.verdicts[name][verdict] / self.verdicts[name].total()

    def share_known(self, name, seconds):
        """Return the share of changes that a receiver knew after `seconds` (Kaplan-Meier).

        `name` is the name of a metric, or a tuple of several.
        """
        names = name if isinstance(name, tuple) else (name,)
        unsent = [
            [self._now - began, False]
            for (slot, metric), (_, _, began) in self._before.items()
            if metric in names and slot in self._receivers and (began or 0) >= WARM_UP
        ]
        unknown = 1.0
        sent = [reaction for each in names for reaction in self._reactions[each]]
        reactions = sorted(sent + unsent * (len(self._receivers) - 1))
        for index, (elapsed, is_known) in enumerate(reactions):
            if is_known and elapsed <= seconds:
                unknown *= 1 - 1 / (len(reactions) - index)
        return 1 - unknown


def read_true_values(workload, time):
    """Return the values at one time, float64 [nodes, metrics], without taking a sample."""
    nodes = range(len(workload.series))
    return np.vstack([workload.steps(node, time, time + 1)[1] for node in nodes])
