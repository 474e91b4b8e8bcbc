"""A slow, obvious recount of the results by group, which shares only its moments with them."""

from collections import Counter, defaultdict
from itertools import count, permutations
from random import Random
from statistics import fmean

from priomon_sim.runner.probing.replicas import draw_spot_checks
from tests.support import bare
from tests.support.reference import WARM_UP

DURATION = 40  # s
ALARM_WITHIN = 0.9  # s
MONTH = 31 * 86_400
PRIORITIES = ("critical", "high", "medium", "low")
LOOKS_PER_SECOND = 100


def random_fleet(seed):
    """Return the settings of a small fleet with firewalls, budgets, alarms and faults."""
    random = Random(seed)

    def at(low, high):  # never at the same time as a probe
        return random.randint(10 * low, 10 * high) / 10 + 0.05

    groups = {
        "office": {"count": random.randint(3, 4)},
        "shops": {
            "count": random.randint(2, 5),
            "latency": random.choice([0.02, 0.15]),
            "loss": random.choice(["0%", "3%"]),
            "data": f"{random.choice([500, 2000])} MB/month",
            **random.choice([{}, {"reaches": "office"}, {"nat": "each"}]),
        },
        "spare": {"count": 0},
        "cloud": {"count": random.randint(1, 3), "latency": 0.015, "line": "shared"},
    }
    for group, priority in zip(groups.values(), random.sample(PRIORITIES, 4), strict=True):
        group["metrics"] = {"cpu": {"priority": priority, "silence": random.choice([7, "auto"])}}
    spike = {"kind": "spike", "metric": "memory", "value": 200, "lasts": 4}
    stop = random.choice(["crash", "leave"])
    return bare.UNCHECKED | {
        "seed": seed,
        "duration": DURATION,
        "groups": groups,
        "detection": {"detector": "swim"},
        "workload": {"kind": "synthetic", "every": random.choice([0.7, 1])},
        "metrics": {
            "memory": {"alarm": 150},
            "network": {"enabled": False},
            "storage": {"enabled": False},
        },
        "measure": {
            "after": WARM_UP,
            "every": 1,
            "alarm_within": ALARM_WITHIN,
            "spread_origins": 5,
        },
        "faults": [
            {"kind": "join", "at": at(4, 7), "nodes": "cloud"},
            {"kind": stop, "at": at(3, 5), "nodes": "office-1", "back_after": 2},
            {"kind": "pause", "at": at(7, 8), "nodes": "office-2", "lasts": 1},
            {"kind": "partition", "at": at(15, 17), "nodes": "shops-1", "lasts": 18},
            *(spike | {"at": at(10, 13), "nodes": f"{name}-0"} for name in ("office", "shops")),
        ],
    }


def group_of(name):
    return name.split("-")[0]


def considers_dead(driver, observer, subject):
    key = driver.publications.keys[driver.slots[subject]]
    return driver.nodes[observer].detection.membership.state(key).name == "DEAD"


class Recount:
    """Watches a run of `random_fleet` with its `processes`."""

    def __init__(self, settings):
        self.processes = [self._probe, self._spot_check, self._follow_verdicts, self._follow_alarms]
        self._moments = draw_spot_checks(bare.load(**settings))
        self._groups = settings["groups"]
        self._join, self._stop, _, self._cut, *self._spikes = settings["faults"]
        self._counters = {}  # by name and second: bytes sent, bytes billed, and samples
        self._sees, self._seen, self._alarms = (defaultdict(list) for _ in range(3))
        self._deaths = Counter()

    def _downtime(self, name):
        if group_of(name) == "cloud":
            return 0, self._join["at"]
        return (self._stop["at"], self._stop["at"] + 2) if name == self._stop["nodes"] else (0, 0)

    def _probe(self, env, cluster):
        driver, names = cluster._driver, cluster.nodes
        for second in count(1):
            yield env.timeout(1)
            for node, name in enumerate(names):
                spent = driver.traffic.bytes_sent[node], driver.traffic.budget_spent(node)
                self._counters[name, second] = *spent, driver.sample_counts()[node].copy()

    def _spot_check(self, env, cluster):
        driver, names = cluster._driver, cluster.nodes
        for moment in self._moments:
            yield env.timeout((moment - driver.now) / 1e9)
            awake = [node for node in range(len(names)) if driver.is_awake(node)]
            lags = {
                pair: self._lag(driver, *pair, names[pair[0]]) for pair in permutations(awake, 2)
            }
            for node in awake if moment > WARM_UP * 1e9 else ():
                for role, means in enumerate((self._sees, self._seen)):
                    own = [lag for pair, lag in lags.items() if pair[role] == node]
                    means[group_of(names[node])].append(fmean(own))

    def _lag(self, driver, observer, origin, name):
        slot, now = driver.slots[origin], driver.now / 1e9
        held = driver.versions[driver.slots[observer], slot]
        if held == driver.versions[slot, slot]:
            return 0
        _, back = self._downtime(name)
        return now - max(driver.publications.times[slot, held + 1] / 1e9, back if back < now else 0)

    def _follow_verdicts(self, env, cluster):
        """Count each time that a node goes from nobody considering it dead to somebody."""
        driver, names, before = cluster._driver, cluster.nodes, set()
        while True:
            yield env.timeout(1 / LOOKS_PER_SECOND)
            running = [node for node in range(len(names)) if driver.running[node]]
            dead = {
                names[subject]
                for observer, subject in permutations(running, 2)
                if names[observer] != self._cut["nodes"]
                and considers_dead(driver, observer, subject)
            }
            self._deaths.update(map(group_of, dead - before))
            before = dead

    def _follow_alarms(self, env, cluster):
        """Look at every node's view when an alarm's time is up."""
        crossings = [(each["at"], each["nodes"], True) for each in self._spikes]
        crossings += [(each["at"] + each["lasts"], each["nodes"], False) for each in self._spikes]
        for at, name, is_above in sorted(crossings):
            yield env.timeout(max(0, at + ALARM_WITHIN - env.now))
            views = [cluster.view(other, name).get("memory") for other in cluster.nodes]
            is_known = all(view is not None and (view >= 150) == is_above for view in views)
            self._alarms[group_of(name)].append(is_known)

    def _members(self, group):
        return [f"{group}-{number}" for number in range(self._groups[group]["count"])]

    def _increase(self, name, counter, since=WARM_UP):
        return self._counters[name, DURATION][counter] - self._counters[name, since][counter]

    def _uptime(self, name, since=WARM_UP):
        down, back = self._downtime(name)
        return DURATION - since - max(0, back - max(down, since))

    def samples(self, group):
        """Return the numbers of published and skipped samples, by metric."""
        return sum(self._increase(name, 2) for name in self._members(group)).tolist()

    def row(self, group):
        """Return a group's row of the view `node_groups`."""
        names, alarms = self._members(group), self._alarms[group]
        since = int(self._join["at"] + WARM_UP) + 1 if group == "cloud" else WARM_UP
        uptimes = [self._uptime(name, since) for name in names]
        monthly = {n: MONTH * self._increase(n, 1, since) / self._uptime(n, since) for n in names}
        worst, budget = max(names, key=monthly.get), self._groups[group].get("data")
        sent = sum(self._increase(name, 0) for name in names)
        return {
            "group_name": group,
            "nodes": len(names),
            "bytes_sent_per_second": sent / sum(map(self._uptime, names)),
            "monthly_bytes": fmean(monthly.values(), uptimes),
            "monthly_bytes_max": monthly[worst],
            "worst_node": worst,
            "budget_used_percent": budget and 100 * monthly[worst] / (int(budget.split()[0]) * 1e6),
            "lag_as_observer_seconds": fmean(self._sees[group]),
            "lag_as_origin_seconds": fmean(self._seen[group]),
            "alarms": len(alarms),
            "alarm_accuracy_percent": 100 * fmean(alarms) if alarms else None,
            "called_dead": self._deaths[group],
        }
