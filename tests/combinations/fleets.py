"""The campaign's fleets: a leaf crashes together with a second victim that is chosen by its role.

A fleet starts cold behind its firewalls, with the agents' defaults. Its gateways can have a budget,
and all of its lines can lose datagrams. All times are in seconds.
"""

from itertools import product
from math import inf
from random import Random
from typing import NamedTuple

import networkx as nx

from priomon_core.config import SECOND
from priomon_core.events import Died
from priomon_core.failure.dropouts import NO_ANSWER
from tests.combinations.story import LOSSES, PATIENCE, Outcome
from tests.support.watched_fleet import WatchedFleet, group

BUDGETS = {"free": None, "ample": "2 GB", "tight": "200 MB"}
SECOND_FAULTS = ("crash", "leave", "restart", "stall")
START_PERIODS = 60
STALL_PERIODS = 12
STEADY = {"model": "constant", "value": 50}
IDLE = {"kind": "synthetic"} | dict.fromkeys(["cpu", "memory", "network", "storage"], STEADY)


class FleetCase(NamedTuple):
    """One choice for each feature."""

    layout: str
    second: str  # the role of the second victim
    fault: str  # of the second victim
    gateways: str  # their budget
    leaves: str  # likewise
    period: int
    loss: int  # in percent
    idle: bool

    def __str__(self):
        words = ["fleet", self.layout, f"with_{self.second}", self.fault]
        words += [f"{self.gateways}_gateways", f"{self.leaves}_leaves", f"{self.period}s"]
        return "-".join(words + [f"loss{self.loss}"] * bool(self.loss) + ["idle"] * self.idle)


def list_all_fleets():
    """Return every combination in which each feature can take effect."""
    choices = [["shops", "nat", "site", "levels"], ["parent", "root", "site"], SECOND_FAULTS]
    choices += [BUDGETS, BUDGETS, [1, 10], LOSSES, [False, True]]
    cases = map(FleetCase._make, product(*choices))
    return [case for case in cases if case.gateways == "free" or case.layout in ("site", "levels")]


def describe_groups(case):
    """Return the groups of a layout. Only `levels` has a site that depends on a single gateway."""
    gateway, leaf = BUDGETS[case.gateways], BUDGETS[case.leaves]
    return {"office": group(3)} | {
        "shops": {"leaf": group(4, leaf, reaches=["office"])},
        "nat": {"leaf": group(4, leaf, nat="each")},
        "site": {"gateway": group(2, gateway), "leaf": group(3, leaf, reaches=["gateway", "leaf"])},
        "levels": {
            "gateway_east": group(1, gateway, reaches=["office", "leaf_east"]),
            "gateway_west": group(1, gateway, reaches=["office", "leaf_west"]),
            "leaf_east": group(3, leaf, reaches=["gateway_east"]),
            "leaf_west": group(3, leaf, reaches=["gateway_west"]),
        },
    }[case.layout]


class FleetStory:
    """The run of one case. The seed chooses the leaf and the time of its crash."""

    def __init__(self, case, seed):
        self.case = case
        self.random = Random(f"{seed} {case}")
        settings = {"network": {"latency": "20 ms", "loss": f"{case.loss}%"}, "start": "cold"}
        settings |= {"gossip": {"period": case.period}} | ({"workload": IDLE} if case.idle else {})
        self.fleet = WatchedFleet(
            describe_groups(case), self.random.randrange(10**6), 0, **settings
        )
        self.driver = self.fleet.driver
        self.false_deaths = []  # (time, observer, event)

    def run(self):
        """Return the outcomes."""
        fleet, period = self.fleet, self.case.period
        fleet.run(period)
        start = self._time(self._knows_everyone, START_PERIODS * period)
        interval = max(node.replica.pace(node.replica.key) for node in self.driver.nodes) / SECOND
        outcomes = [Outcome("start", start, START_PERIODS * period + 4 * interval)]
        fleet.run(self.random.uniform(40, 70) * period)
        self._collect_false_deaths(fleet.paths)

        leaf, others = self._choose_victims()
        self.driver.stop(leaf)
        self._fail(others)
        unharmed = fleet.paths.subgraph(set(fleet.paths) - {leaf, *others})
        observers = self._find_largest_part(fleet.paths.subgraph(fleet.awake()))
        limit = 45 * period + 6 * interval  # as in story.py, plus two polls of a metered observer
        verdict = self._time(lambda: fleet.is_gone(leaf, observers), limit)
        fleet.run(30 * period)
        self._collect_false_deaths(unharmed)
        outcomes.append(Outcome("leaf verdict", verdict, limit))
        return [*outcomes, Outcome("deaths", len(self.false_deaths), 0)]

    def _time(self, condition, limit):
        seconds = self.fleet.seconds_until(condition, round(PATIENCE * limit))
        return seconds if condition() else inf

    def _knows_everyone(self):
        nodes = self.driver.nodes
        return all(node.replica.roster_size == len(nodes) for node in nodes)

    def _choose_victims(self):
        """Return a leaf, and the nodes that fail with it."""
        fleet = self.fleet
        leaves = fleet.members("leaf")
        leaf = self.random.choice([i for i in leaves if fleet.parent(i) is not None] or leaves)
        path = [leaf]
        while fleet.parent(path[-1]) not in (None, *path):
            path.append(fleet.parent(path[-1]))
        parent = path[1:2]
        site = parent + [i for i in leaves if i != leaf and fleet.parent(i) in parent]
        return leaf, {"parent": parent, "root": path[1:][-1:], "site": site}[self.case.second]

    def _fail(self, nodes):
        fault, driver = self.case.fault, self.driver
        if fault == "restart":
            self.fleet.restart(nodes)
        elif fault == "stall":
            self.fleet.stall(nodes, STALL_PERIODS * self.case.period)
        else:
            for node in nodes:
                driver.stop(node, fault == "leave")

    def _find_largest_part(self, graph):
        """Return the connected nodes among which most of the office is."""
        office = set(self.fleet.members("office"))
        return max(nx.connected_components(graph), key=lambda part: len(part & office))

    def _collect_false_deaths(self, paths):
        """Keep the verdicts between nodes that `paths` connects."""
        generations = self.driver.generations
        for at, slot, event in self.driver.take_membership_events():
            if isinstance(event, Died) and event.rule != NO_ANSWER:
                observer = generations.node[slot]
                node = generations.identity_names.index(event.name)
                if observer in paths and node in nx.node_connected_component(paths, observer):
                    self.false_deaths.append((at / SECOND, observer, event))
