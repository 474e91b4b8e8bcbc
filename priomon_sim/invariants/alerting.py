"""How truthfully a cluster tells people of its incidents: a simulation that does its worst to the
nodes that tell them.

Nodes crash, alone or several at once, and come back. Partitions cut off less than half of the
cluster. Messages to people take their time, and some fail. Some nodes die at the worst moments:
before their message leaves, after it has arrived, and as soon as they have noted that. Meanwhile
all nodes restart one after the other, as for an upgrade. At last the power fails, and some nodes do
not come back with it.

An incident begins when the majority cannot reach a node any more, or when the power is back and the
node is not. People should hear once that it is down, and once that it is back. No node may show all
as fine while one is missing, nor hold one dead that nothing was wrong with.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from random import Random
from types import MappingProxyType
from typing import NamedTuple

import numpy as np

from priomon_core.cluster.incidents import DOWN, rule_of
from priomon_core.cluster.members import Member, MemberRegistry
from priomon_core.cluster.notifier import RESOLVE_DELAY_NS, Change, Notifier
from priomon_core.cluster.outages import Outages
from priomon_core.compat.notes import STARTUP_ROUNDS
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.liveness import Died
from priomon_core.metrics import BUILT_IN
from priomon_core.shared.entry import Entry
from priomon_core.strategy import create_strategy
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.faults.actions import CutLinks, HealLinks, change_links
from priomon_sim.network.latency import UNIFORM
from priomon_sim.network.links import LinkModel, Links, Loss

NODES = 20
LOSS = 0.2
LATENCY = (UNIFORM, SECOND * 3 // 100, SECOND * 9 // 100)  # of datagrams: 30 to 120 ms
MAX_CRASHES_PER_NODE = 2  # of each node in a run after which it comes back
GENERATIONS_PER_NODE = MAX_CRASHES_PER_NODE + 3  # with those after an upgrade and a power cut
# Seconds until the first fault and between two, and their number.
FIRST_FAULT_SECONDS, FAULT_INTERVAL_SECONDS, FAULT_COUNT = 15.0, 15.0, 20
# Seconds between two restarts for an upgrade, and for each.
UPGRADE_INTERVAL_SECONDS, RESTART_SECONDS = 3.0, 2.0
# Seconds without power, and within which machines have started after that.
OUTAGE_SECONDS, MAX_BOOT_SECONDS = (10.0, 600.0), 60.0
MAX_LOST_NODES = 4  # nodes at most that do not come back with the power
AFTER_OUTAGE_SECONDS = 250.0  # seconds after a power cut, in which people must have heard of those
START_UNIX_TIME = 1_800_000_000  # when a run begins (Unix seconds)
# Between two partitions: nobody could know who belongs to a majority without having met the others
# again.
PARTITION_GAP_NS = 10 * SECOND
# Shares of faults that cut off nodes, and that crash several.
PARTITION_SHARE, MULTI_CRASH_SHARE = 0.15, 0.15
SEND_FAILURE_SHARE = 0.05  # share of messages that a channel refuses
NOTIFIER_CRASH_SHARE = 0.04  # share of faults after which the next node that tells people dies,
CRASH_POINTS = ("claimed", "sent", "arrived", "noted")  # at one of these moments
DETECTION_GRACE_NS = 8 * SECOND  # for so long nobody can know that a node has gone, or is back
NOTIFY_DEADLINE_NS = 30 * SECOND  # after which people must have heard of an incident,
OUTAGE_NOTIFY_DEADLINE_NS = 240 * SECOND  # and of a node that does not come back with the power
SETTLE_NS = 60 * SECOND  # after its last fault, nothing is wrong with a node
FLAWS = {
    "lost": "never told",
    "false": "not true",
    "twice": "told twice",
    "twice, unnoted": "told twice because a node died or was cut off while it told people",
}
FALSE_DEATHS = "buried alive"  # in the counts, for nodes held dead that nothing was wrong with


@dataclass
class AlertingResult:
    """What people heard in one run or many.

    `delays` are seconds from the beginning of an incident until they heard of it; `direct` are
    those of incidents whose first message got through, and `powerless` those of nodes that did not
    come back with the power, which are in neither. `fine` is for how many seconds, at most, a node
    showed all as fine while one was missing. `counts` has the messages and what was wrong with
    them, by `FLAWS`, with "end " before those of ends, and `FALSE_DEATHS`. `findings` say where.
    """

    delays: list[float] = field(default_factory=list)
    first_try_delays: list[float] = field(default_factory=list)
    outage_delays: list[float] = field(default_factory=list)
    max_false_ok_seconds: float = 0.0
    counts: Counter[str] = field(default_factory=Counter)
    findings: list[str] = field(default_factory=list)

    def add(self, other: AlertingResult) -> None:
        """Add what people heard in other runs."""
        self.delays += other.delays
        self.first_try_delays += other.first_try_delays
        self.outage_delays += other.outage_delays
        self.max_false_ok_seconds = max(self.max_false_ok_seconds, other.max_false_ok_seconds)
        self.counts += other.counts
        self.findings += other.findings


class Recipients:
    """Compares what people are told with what is so. All times are in ns."""

    def __init__(self, seed: int) -> None:
        self.result = AlertingResult()
        self._seed = seed
        self._gone: dict[str, int] = {}  # nodes that the majority cannot reach, since when
        self._back: dict[str, int] = {}  # when nodes came back
        self._believed: set[str] = set()  # to be down
        self._times: Counter[str] = Counter()  # how often people were told that a node is down
        # Incidents of which a node told people that could not note it.
        self._unnoted: set[str] = set()
        self._hindered: set[str] = set()  # incidents with a message that failed or may have failed
        self._powerless: set[str] = set()  # nodes that did not come back with the power
        self._away: set[str] = set()  # nodes that said goodbye

    def node_lost(self, name: str, now: int, powerless: bool = False, away: bool = False) -> None:
        """A node is out of reach, or has not come back with the power that returns now.

        It may be `away`: it said goodbye, and nobody has met it since. People need not hear of
        that.
        """
        if name not in self._gone and powerless:
            self._powerless.add(name)
        if away:
            self._away.add(name)
        self._gone.setdefault(name, now)

    def power_failed(self) -> None:
        """The power fails, so nobody is left to tell what has just happened."""
        for name in self._gone.keys() - self._believed:
            del self._gone[name]

    def node_returned(self, name: str, now: int) -> None:
        """A node is back, or the run is over."""
        since = self._gone.pop(name, now)  # it was there if it only restarted
        self._back[name] = now
        if name not in self._believed | self._away and now - since > (
            OUTAGE_NOTIFY_DEADLINE_NS if name in self._powerless else NOTIFY_DEADLINE_NS
        ):
            self._find("lost", name, since)
        self._powerless.discard(name)
        self._away.discard(name)

    def finish(self, now: int) -> None:
        """The run is over."""
        # A node that was away waits anew before it tells an end.
        undisturbed = now - max(self._back.values(), default=0)
        for name in sorted(self._believed - self._gone.keys()):
            if undisturbed > (RESOLVE_DELAY_NS << self._times[name] - 1) + NOTIFY_DEADLINE_NS:
                self._find("end lost", name, self._back.get(name, 0))
        for name in list(self._gone):
            self.node_returned(name, now)

    def receive(self, changes: Sequence[Change], now: int, unnoted: bool = False) -> None:
        """A message arrives.

        Its sender may be cut off, so that it is `unnoted` that people have heard.
        """
        self.result.counts["messages"] += 1
        for incident, firing in changes:
            if rule_of(incident) == DOWN:
                self._judge(incident, firing, now)
                if unnoted:
                    self._unnoted.add(incident)

    def send_failed(self, changes: Sequence[Change], unnoted: bool) -> None:
        """A message fails, or its sender dies or is cut off, so that it is `unnoted` whether people
        have heard.
        """
        incidents = {incident for incident, _ in changes}
        self._hindered |= incidents
        if unnoted:
            self._unnoted |= incidents

    def _judge(self, incident: str, firing: bool, now: int) -> None:
        name, what = incident.partition(" ")[2], "" if firing else "end "
        since = self._gone.get(name)
        if firing == (name in self._believed):
            self._find(f"{what}twice{', unnoted' if incident in self._unnoted else ''}", name, now)
        elif firing and since is None and now - self._back.get(name, 0) > DETECTION_GRACE_NS:
            self._find("false", name, now)
        elif not firing and since is not None and now - since > DETECTION_GRACE_NS:
            self._find("end false", name, now)
        elif firing and since is not None:
            delay = (now - since) / SECOND
            (self.result.outage_delays if name in self._powerless else self.result.delays).append(
                delay
            )
            if incident not in self._hindered and name not in self._powerless:
                self.result.first_try_delays.append(delay)
        self._unnoted.discard(incident)
        self._hindered.discard(incident)
        self._times[name] += firing
        (self._believed.add if firing else self._believed.discard)(name)

    def _find(self, what: str, name: str, at: int) -> None:
        self.result.counts[what] += 1
        self.result.findings.append(f"seed {self._seed}, {at / SECOND:.1f} s, {name}: {what}")


class SavedState(NamedTuple):
    """What a node finds again after a restart: members, and the stores as they were at `now` (ns)."""

    members: Sequence[Member] = ()
    stores: Mapping[str, Sequence[Entry]] = MappingProxyType({})
    now: int = 0


class ChaosRun:
    """One cluster, its faults, and its channels to `people`. `log` tells the story."""

    def __init__(self, seed: int) -> None:
        self.people = Recipients(seed)
        self.log: list[str] = []
        self._faults, self._luck = Random(f"{seed} faults"), Random(f"{seed} channels")
        links = Links(NODES, seed, LinkModel(LATENCY, Loss(LOSS)))
        peers = [[peer for peer in range(NODES) if peer != node] for node in range(NODES)]
        series = [np.array([(20.0, 20.0, 200_000.0, 10.0)])] * NODES
        settings, detection, lives = (
            GossipSettings(),
            DetectionSettings(),
            [GENERATIONS_PER_NODE] * NODES,
        )
        self._driver = Driver(
            Clock(),
            BUILT_IN,
            settings,
            create_strategy,
            peers,
            links,
            series,
            SECOND,
            seed,
            detection=detection,
            generations=lives,
        )
        self._driver.introduce_all()
        self._names = self._driver.generations.names
        self._cut: frozenset[int] = frozenset()
        self._healed = 0  # when the last partition did (ns)
        self._dies = ""  # when the next node that tells people dies
        self._telling: dict[int, Sequence[Change]] = {}
        self._disks = [SavedState()] * NODES
        self._rolls: dict[int, MemberRegistry] = {}  # of the present or last life of each node
        self._crashes = [0] * NODES
        self._polite: set[int] = set()  # nodes that said goodbye when they stopped last
        self._era = 0  # how often the power has come or gone
        self._left = [0] * NODES  # when each node stopped or was cut off last (ns),
        self._sound = [-SETTLE_NS] * NODES  # and since when nothing is wrong with it
        for node in range(NODES):
            self._listen_to(node)
        for fault in range(FAULT_COUNT):
            self._after(
                FIRST_FAULT_SECONDS + fault * FAULT_INTERVAL_SECONDS + self._faults.random(),
                self._strike,
            )
        upgrade = FIRST_FAULT_SECONDS + FAULT_INTERVAL_SECONDS * self._faults.randrange(
            FAULT_COUNT - 4
        )
        for turn, node in enumerate(self._faults.sample(range(NODES), NODES)):
            self._after(upgrade + turn * UPGRADE_INTERVAL_SECONDS, partial(self._upgrade, node))

    def run(self) -> AlertingResult:
        """Let everything happen."""
        self._wait(FIRST_FAULT_SECONDS + FAULT_COUNT * FAULT_INTERVAL_SECONDS)
        self._fail_power()
        self._wait(self._faults.uniform(*OUTAGE_SECONDS))
        self._return_power()
        self._wait(AFTER_OUTAGE_SECONDS)
        self.people.finish(self._driver.now)
        return self.people.result

    def _wait(self, seconds: float) -> None:
        self._driver.clock.run_to(self._driver.now + round(seconds * SECOND))

    def _after(self, seconds: float, act: Callable[[], None]) -> None:
        self._driver.clock.call_at(self._driver.now + round(seconds * SECOND), lambda _: act())

    def _say(self, what: str) -> None:
        self.log.append(f"{self._driver.now / SECOND:7.2f} {what}")

    # What goes wrong

    def _strike(self) -> None:
        faults = self._faults
        there = [
            node for node in range(NODES) if self._driver.running[node] and node not in self._cut
        ]
        room = len(there) - NODES // 2 - 1  # how many more may go
        if faults.random() < NOTIFIER_CRASH_SHARE:
            self._dies = faults.choice(CRASH_POINTS)
        kind = faults.random()
        if (
            kind < PARTITION_SHARE
            and not self._cut
            and room > 0
            and self._driver.now - self._healed >= PARTITION_GAP_NS
        ):
            self._partition(faults.sample(there, faults.randint(1, room)))
            return
        mortal = [node for node in there if self._crashes[node] < MAX_CRASHES_PER_NODE]
        count = faults.randint(2, 5) if kind < PARTITION_SHARE + MULTI_CRASH_SHARE else 1
        for node in faults.sample(mortal, max(0, min(count, room, len(mortal)))):
            self._crash(node)

    def _crash(self, node: int) -> None:
        self._say(f"{self._names[node]} crashes")
        self.people.node_lost(self._names[node], self._driver.now, away=self._is_away(node))
        self._stop(node)
        self._crashes[node] += 1
        if self._crashes[node] <= MAX_CRASHES_PER_NODE:
            self._after(self._faults.uniform(20, 80), partial(self._restart, node, self._era))

    def _is_away(self, node: int) -> bool:
        """Whether a node said goodbye, and the others may not have met it since."""
        return node in self._polite and self._driver.now - self._sound[node] < DETECTION_GRACE_NS

    def _stop(self, node: int, announced: bool = False) -> None:
        (self._polite.add if announced else self._polite.discard)(node)
        self.people.send_failed(self._telling.pop(node, ()), unnoted=True)
        now = self._driver.now
        self._disks[node] = SavedState(
            self._rolls[node].snapshot(START_UNIX_TIME + now // SECOND),
            self._driver.nodes[node].stores.snapshot(now),
            now,
        )
        self._driver.stop(node, announced)
        self._left[node] = self._driver.now

    def _restart(self, node: int, era: int) -> None:
        if era != self._era:
            return  # it comes back with the power
        self._say(f"{self._names[node]} restarts")
        self._driver.start(
            node, self._driver.generations.origins[self._driver.slots[node]].generation + 1
        )
        self._driver.nodes[node].notes.young = STARTUP_ROUNDS
        self._sound[node] = self._driver.now
        self._listen_to(node)
        if node not in self._cut:
            self.people.node_returned(self._names[node], self._driver.now)

    def _upgrade(self, node: int) -> None:
        if self._driver.running[node] and node not in self._cut:
            self._say(f"{self._names[node]} is upgraded")
            self._stop(node, announced=True)
            self._after(RESTART_SECONDS, partial(self._restart, node, self._era))

    def _partition(self, nodes: Sequence[int]) -> None:
        self._say(f"{', '.join(self._names[node] for node in nodes)} are cut off")
        self._cut = frozenset(nodes)
        others = frozenset(range(NODES)) - self._cut
        change_links(self._driver.links, CutLinks(1, self._cut, others))
        change_links(self._driver.links, CutLinks(2, others, self._cut))
        for node in nodes:
            self._left[node] = self._driver.now
            self.people.node_lost(self._names[node], self._driver.now, away=self._is_away(node))
            self.people.send_failed(self._telling.get(node, ()), unnoted=True)
        self._after(self._faults.uniform(2, 60), self._heal)

    def _heal(self) -> None:
        if self._cut:
            self._say("the partition heals")
            healed, self._cut, self._healed = self._cut, frozenset(), self._driver.now
            for number in (1, 2):
                change_links(self._driver.links, HealLinks(number))
            for node in healed:
                self._sound[node] = self._driver.now
                if self._driver.running[node]:
                    self.people.node_returned(self._names[node], self._driver.now)

    def _fail_power(self) -> None:
        self._say("the power fails")
        self._heal()
        self._era += 1
        for node in range(NODES):
            if self._driver.running[node]:
                self._stop(node)
        self.people.power_failed()

    def _return_power(self) -> None:
        self._say("the power is back")
        self._era += 1
        first, *others = self._faults.sample(
            range(NODES), NODES - self._faults.randint(1, MAX_LOST_NODES)
        )
        for node in {*range(NODES)} - {first, *others}:
            self._say(f"{self._names[node]} stays away")
            self.people.node_lost(self._names[node], self._driver.now, powerless=True)
        self._restart(first, self._era)
        for node in others:
            self._after(
                self._faults.uniform(0, MAX_BOOT_SECONDS), partial(self._restart, node, self._era)
            )

    # Who tells people

    def _listen_to(self, node: int) -> None:
        """Ask the present life of a node once a second what it has to tell, and what its page
        shows.
        """
        life, disk = self._driver.nodes[node], self._disks[node]
        roll = self._rolls[node] = MemberRegistry(life, disk.members)
        life.stores.restore(disk.stores, self._driver.now, (self._driver.now - disk.now) // SECOND)
        outages = Outages(life, roll)
        notifier = Notifier(life, outages)
        started = self._driver.now

        def ask() -> None:
            if not self._lives(node, life):
                return
            now = self._driver.now
            roll.update(now, START_UNIX_TIME + now // SECOND, tells=not outages.lacks_majority)
            if due := notifier.due_changes(opinions := outages.evaluate(now), now):
                self._send(node, notifier, due)
            self._driver.flush(node)
            self._look_at(node, True not in opinions.values() and outages.sees_all(now), started)
            self._after(1.0, ask)

        self._after(self._luck.random(), ask)

    def _look_at(self, node: int, is_fine: bool, started: int) -> None:
        """Check what a node shows on its page, and whom it holds dead."""
        now, lives = self._driver.now, self._driver.generations
        heard = self.people.result
        if is_fine:
            missing = [
                other
                for other in range(NODES)
                if not self._driver.running[other] or (other in self._cut) != (node in self._cut)
            ]
            since = [
                max(started, self._left[node if node in self._cut else other]) for other in missing
            ]
            heard.max_false_ok_seconds = max(
                [heard.max_false_ok_seconds, *((now - each) / SECOND for each in since)]
            )
        for at, slot, event in self._driver.take_membership_events():
            if (
                isinstance(event, Died)
                and (dead := self._driver.publications.find(event.key)) is not None
            ):
                both = lives.node[slot], lives.node[dead]
                if all(
                    self._driver.running[each]
                    and each not in self._cut
                    and at - self._sound[each] > SETTLE_NS
                    for each in both
                ):
                    heard.counts[FALSE_DEATHS] += 1
                    self._say(f"{self._names[both[0]]} holds {event.name} dead: {event.rule}")

    def _lives(self, node: int, life: object) -> bool:
        return self._driver.nodes[node] is life and self._driver.running[node]

    def _send(self, node: int, notifier: Notifier, changes: list[Change]) -> None:
        """Send a message to people, which may fail, and during which the node may die."""
        self._telling[node] = changes
        life, fails = self._driver.nodes[node], self._luck.random() < SEND_FAILURE_SHARE
        arrives = self._luck.uniform(0.05, 1.0)
        answered = arrives + self._luck.uniform(0.02, 0.1)
        if fails:
            self.people.send_failed(changes, unnoted=False)
        dies, self._dies = self._dies, ""
        self._say(
            f"{self._names[node]} tells "
            f"{changes}{', which fails' if fails else ''}{dies and f', and dies when it is {dies}'}"
        )

        def arrive() -> None:
            if self._lives(node, life) and not fails:
                self._say(f"people hear {changes}")
                self.people.receive(changes, self._driver.now, unnoted=node in self._cut)

        def answer() -> None:
            if self._lives(node, life):
                self._telling.pop(node, None)
                (notifier.mark_failed if fails else notifier.mark_sent)(changes, self._driver.now)
                self._driver.flush(node)

        def die() -> None:
            if self._lives(node, life):
                self._crash(node)

        self._after(arrives, arrive)
        self._after(answered, answer)
        if dies:
            self._after(
                {
                    "claimed": 0.0,
                    "sent": arrives - 0.001,
                    "arrived": arrives + 0.001,
                    "noted": answered + 0.001,
                }[dies],
                die,
            )


def run_chaos_test(seed: int) -> AlertingResult:
    """What people heard in the run of a seed."""
    return ChaosRun(seed).run()
