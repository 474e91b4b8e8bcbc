"""The true state of a simulated cluster, and what each of its agents is sure to know.

Nothing here looks into an agent. An agent is sure to know a `Fact` if it was there when the fact
arose, or has since been in contact for long enough with an agent that knew it.
"""

import math
from dataclasses import dataclass, field
from itertools import count

from tests.histories.history import (
    DEVICE_INTERVAL_SECONDS,
    MOUNT_POINTS,
    PERIOD_SECONDS,
    SETTINGS_CHANNEL,
    SHARED_CHANNELS,
)

SYNC_SECONDS = 45  # for two agents to find each other and to compare their stores
SYNC_ROUNDS = 4
WARM_UP_SECONDS = 20  # for an agent to trust its own data after a start or a suspend
SPREAD_SECONDS = 5  # for a change to reach an agent that is in sync
SAVE_SECONDS = 10  # for an agent to save what it has learned
RENAME_SECONDS = 60
REBOOT_SECONDS = 180
LONG_AGO = -1e9

# What an admin sets up before the first step. "down" and "disk_full" are cluster-wide rules, and
# "move" is maintenance that is planned for long after the last step.
CONFIGURATION = (*SHARED_CHANNELS, "down", "disk_full", "shop", "backup", "cron", "move")


@dataclass(eq=False)
class Machine:
    name: str
    has_strict_rule: bool = False
    """Whether its settings file says that memory is full at 80%."""
    state: str = "stopped"  # or running, suspended, crashed
    since: float = LONG_AGO
    started: float = LONG_AGO
    stopped_at: float = -math.inf
    damaged_at: float = -math.inf
    network: int = 0
    blocked: str = ""
    """The only direction in which it is cut off, "in" or "out". It has a network of its own."""
    values: dict = field(
        default_factory=lambda: (
            {"memory": 40, "container": "ok", "array": "ok"} | dict.fromkeys(MOUNT_POINTS, 40)
        )
    )
    measured: dict = field(default_factory=dict)
    """The values when its agent last ran. Nobody can know of later changes."""
    memory_peak: int = 40
    """The highest measured memory usage since it was last normal."""
    has_been_nearly_full: bool = False
    """Whether its memory usage has ever been one that only the strict rule reports."""
    contacts: dict = field(default_factory=dict)
    """Since when it has been in contact with each machine that it reaches, including itself."""
    last_contact: dict = field(default_factory=dict)
    """When it was last in sync with each machine."""
    members: set = field(default_factory=set)
    """The machines that it is sure to know."""
    written_off: set = field(default_factory=set)
    """The machines that it may have stopped counting towards a majority."""
    has_slept_alone: bool = False
    """Whether it has been suspended since it was last in contact with a permanent machine."""
    last_cron_ping: float = LONG_AGO
    """The latest ping of the job "cron" that it is sure to know."""
    clock: str = "right"
    knows_time: bool = True
    """Whether it has been in sync with another machine since its start, to check its clock."""
    unchecked_since: float = math.inf
    """Since when it has run with a wrong clock, without being sure to know the time."""
    last_lost_in_time: float = LONG_AGO
    farewell_at: float = LONG_AGO
    """When the last machine may have received the news of its clean stop."""
    departure: "Fact | None" = None
    """Its clean stop, while it is stopped."""

    @property
    def is_running(self):
        return self.state == "running"

    def saw_stop_last(self, other):
        """Return whether its latest news of another machine may be that of a clean stop."""
        return other.stopped_at >= self.last_contact.get(other, LONG_AGO)

    @property
    def is_lost_in_time(self):
        """Whether its clock is wrong, and no other machine is sure to have told it so."""
        return self.unchecked_since < math.inf

    @property
    def is_guest(self):
        return self.name.startswith("guest")

    @property
    def is_laptop(self):
        return self.name.startswith("laptop")

    @property
    def is_device(self):
        return self.name.startswith("device")

    @property
    def is_permanent(self):
        return not (self.is_guest or self.is_laptop)


@dataclass(eq=False)
class Fact:
    """Something that agents replicate, and since when each machine has had a copy."""

    copies: dict
    is_configuration: bool = False
    damaged: set = field(default_factory=set)
    """The machines whose copy has been in a damaged file."""

    @property
    def holders(self):
        """The running machines that are sure to have a copy."""
        return {machine for machine in self.copies if machine.is_running}


@dataclass
class Silence:
    start: float
    end: float
    fact: Fact


class Truth:
    """The state of the world. It starts with a cluster that is configured and in sync."""

    def __init__(self, names, now=0.0, period=PERIOD_SECONDS):
        self.period = period
        self.now = now
        self.machines = {name: Machine(name, state="running") for name in names}
        everyone = list(self.machines.values())
        has_devices = any(each.is_device for each in everyone)
        self.send_interval = DEVICE_INTERVAL_SECONDS if has_devices else 0
        self.sync_seconds = SYNC_SECONDS + self.allow_rounds(SYNC_ROUNDS) + 2 * self.send_interval
        [each for each in everyone if each.is_permanent][-1].has_strict_rule = True
        for machine in everyone:
            machine.contacts = dict.fromkeys(everyone, LONG_AGO)
            machine.last_contact = dict.fromkeys(everyone, now)
            machine.members = set(everyone)
            machine.knows_time = len(everyone) > 1
            machine.last_cron_ping = now
        self._facts = []
        self._networks = count(1)
        setup = self.new_fact(everyone, is_configuration=True, time=LONG_AGO)
        self.added = dict.fromkeys(CONFIGURATION, setup)
        self.removed = {}  # the facts of removals, by name
        self.silences = {}  # by target
        self.former_names = {}
        self.filters = {}  # the name and the fact of each version, by channel
        self.host = self.host_fact = None  # the machine on which the site and the job depend
        self.is_host_inferred = False
        self.first_run = None  # the fact that "cron" has run on the host
        self.reboots = []  # a `Silence` of the site and the job for each reboot of the host
        self.last_trouble_of_dependants = -math.inf
        self.broken = {}  # how each channel fails, and for which machines; none means all
        self.restrictions = {}  # which messages each channel refuses
        self.quiet_until = self.quiet_fact = None  # of the pager's quiet hours
        self.packet_loss = 0.0
        self.without_dns = set()  # names
        self.garbled = None  # the name of an entry that no agent can read
        self.shop = "works"
        self.cron_hangs = False
        self.cron_pinged = now, everyone[0]  # when, and which machine
        self.backup = "success", setup
        self.backup_receiver = everyone[0]
        self.last_fault = -math.inf
        """When there last was a crash, a suspend, or a fault of the network or of a channel."""
        self._update()

    def new_fact(self, machines, is_configuration=False, time=None):
        """Return a fact that `machines` have just learned, and track its copies from now on."""
        fact = Fact(dict.fromkeys(machines, self.now if time is None else time), is_configuration)
        self._facts.append(fact)
        return fact

    # Queries

    def allow_rounds(self, rounds):
        """Return how much longer some rounds take than at the period that the limits assume."""
        return rounds * max(self.period - PERIOD_SECONDS, 0)

    @property
    def running(self):
        return [machine for machine in self.machines.values() if machine.is_running]

    @property
    def groups(self):
        """The sets of running machines that reach each other."""
        return {frozenset(machine.contacts) for machine in self.running}

    @property
    def channels(self):
        """The names of the channels that have not been removed."""
        shared = [name for name in (*SHARED_CHANNELS, "phone") if name in self.added]
        return [name for name in (*shared, SETTINGS_CHANNEL) if name not in self.removed]

    @property
    def configured(self):
        """The running machines that are sure to have the initial configuration."""
        return self.added["down"].holders

    def failure(self, channel, machine):
        """Return how a channel fails for a machine, or None if it works."""
        how, names = self.broken.get(channel, (None, ()))
        return how if not names or machine.name in names else None

    def senders(self, channel):
        """Return the machines that are sure to know a channel, and can reach it."""
        knowing = self.running if channel == SETTINGS_CHANNEL else self.added[channel].holders
        return {machine for machine in knowing if self.failure(channel, machine) is None}

    def has_long_known(self, machine, fact):
        """Return whether a machine has had the time to act on a fact."""
        return self.now - fact.copies.get(machine, math.inf) >= SPREAD_SECONDS

    def in_sync(self, machine):
        """Return the machines that have had the time to synchronize with a machine."""
        return {
            other
            for other, since in machine.contacts.items()
            if self.now - since >= (WARM_UP_SECONDS if other is machine else self.sync_seconds)
        }

    # Changes

    def advance(self, now):
        """Let time pass, during which agents that are in contact learn from each other."""
        self.now = now
        for machine in self.running:
            peers = self.in_sync(machine)
            machine.members |= peers
            machine.knows_time |= len(peers) > 1
            machine.last_contact |= dict.fromkeys(peers, now)
            for peer in peers:
                peer.last_cron_ping = max(peer.last_cron_ping, machine.last_cron_ping)
            for fact in self._facts:
                if now - fact.copies.get(machine, now) >= SPREAD_SECONDS:
                    fact.copies = dict.fromkeys(peers, now) | fact.copies
        self._update()

    def apply(self, step):
        """Record a step that has taken place. See history.py for the steps."""
        machines = self.machines
        match step:
            case "memory" | "container" | "array" as kind, name, value:
                machines[name].values[kind] = value
            case "disk", name, path, percent:
                machines[name].values[path] = percent
            case "shop", state:
                self.shop = state
            case "cron", state:
                self.cron_hangs = state == "hangs"
            case "cron_ping", name:
                self.cron_pinged = self.now, machines[name]
                machines[name].last_cron_ping = self.now
                if self.host is not None and self.first_run is None:
                    self.first_run = self.new_fact([machines[name]])
            case "backup", name, outcome:
                self.backup = outcome, self.new_fact([machines[name]])
                self.backup_receiver = machines[name]
            case "crash", name:
                self._crash(machines[name])
            case "stop", name:
                self._stop(machines[name])
            case "suspend", name:
                machines[name].has_slept_alone = True
                self._set_state(machines[name], "suspended")
            case "start", name:
                self._start(machines.setdefault(name, Machine(name)))
            case "rename", name, new_name:
                self._rename(machines[name], new_name)
            case "damage", name, pattern:
                self._damage(machines[name], pattern)
            case "clock", name, state:
                machines[name].clock = state
            case "garble", _, name:
                self.garbled = name
            case "ungarble", _:
                self.garbled = None
            case "isolate", *names:
                network = next(self._networks)
                for name in machines.keys() & names:
                    machines[name].network, machines[name].blocked = network, ""
            case "block", name, direction:
                machines[name].network, machines[name].blocked = next(self._networks), direction
            case ("heal",):
                for machine in machines.values():
                    machine.network, machine.blocked = 0, ""
            case "lose_packets", percent:
                self.packet_loss = percent / 100
            case "lose_dns", *names:
                self.without_dns = set(names)
            case "break", channel, how, *names:
                self.broken[channel] = how, names
            case "restrict", channel, restriction:
                self.restrictions[channel] = restriction
            case "mend", channel:
                self.broken.pop(channel, None)
            case "silence", name, target, seconds:
                fact = self.new_fact([machines[name]], is_configuration=True)
                self.silences[target] = Silence(LONG_AGO, self.now + seconds, fact)
            case "plan", name, target, delay, seconds:
                fact = self.new_fact([machines[name]], is_configuration=True)
                self.silences[target] = Silence(self.now + delay, self.now + delay + seconds, fact)
            case "depend", name, host, *is_inferred:
                self.host, self.is_host_inferred = host, bool(is_inferred)
                self.host_fact = self.new_fact([machines[name]], is_configuration=True)
            case "quiet", name, minutes:
                self.quiet_until = 60 * minutes
                self.quiet_fact = self.new_fact([machines[name]], is_configuration=True)
            case "add", name, channel:
                self.added[channel] = self.new_fact([machines[name]], is_configuration=True)
            case "filter", name, channel, version:
                fact = self.new_fact([machines[name]], is_configuration=True)
                self.filters.setdefault(channel, []).append((version, fact))
            case "remove", name, removed:
                is_configuration = removed not in machines
                self.removed[removed] = self.new_fact([machines[name]], is_configuration)
            case _:
                raise ValueError(f"unknown step {step}")
        self._update()

    def _set_state(self, machine, state):
        if {machine.state, state} & {"crashed", "suspended"}:
            self.last_fault = self.now
        machine.state, machine.since = state, self.now

    def _crash(self, machine):
        # An agent saves a change of the configuration before it confirms it, but the judge need not
        # rely on that.
        last_ran = self.now if machine.is_running else machine.since
        for fact in self._facts:
            if last_ran - fact.copies.get(machine, LONG_AGO) < SAVE_SECONDS:
                del fact.copies[machine]
        if last_ran - machine.last_cron_ping < SAVE_SECONDS + SPREAD_SECONDS:
            machine.last_cron_ping = LONG_AGO
        self._set_state(machine, "crashed")

    def _stop(self, machine):
        machine.departure = self.new_fact(self.in_sync(machine) - {machine})
        if self.host is not None and machine.name.startswith(self.host):
            is_certain = not self.reboots and self.last_fault < 0
            fact = machine.departure if is_certain else Fact({})
            self.reboots.append(Silence(self.now, self.now + REBOOT_SECONDS, fact))
        for other in self.machines.values():
            other.written_off.add(machine)
            if machine.is_guest:  # it is a new machine when it returns
                other.members.discard(machine)
            if other.departure is not None and self.now - other.since < SPREAD_SECONDS:
                other.departure.copies.pop(machine, None)  # that news may still be on its way
        self._set_state(machine, "stopped")
        machine.stopped_at = self.now

    def _start(self, machine):
        if len(self.machines) > 1 and not any(map(self.in_sync, self.running)):
            self.last_fault = self.now  # nobody can tell it what it has missed, as in a partition
        if machine.state != "suspended":
            machine.started = self.now
            machine.has_slept_alone = machine.knows_time = False
            self._await_host(machine)
        for other in self.machines.values() if machine.state == "suspended" else ():
            if other.departure is not None and 0 <= machine.since - other.since < SPREAD_SECONDS:
                other.farewell_at = self.now  # the datagram has waited in the socket
        machine.departure = None
        self._set_state(machine, "running")

    def _await_host(self, machine):
        """Let a machine that starts without seeing the host assume that the host is booting too."""
        host = self.machines.get(self.host, machine)
        if host is not machine and not (host.is_running and host.network == machine.network):
            self.reboots.append(Silence(self.now, self.now + REBOOT_SECONDS, Fact({})))

    def _rename(self, machine, name):
        """Leave a removed machine with the old name behind, and start this one with the new."""
        renamed = Machine(name, machine.has_strict_rule, machine.state, network=machine.network)
        renamed.values = dict(machine.values)
        renamed.written_off = {machine, *machine.written_off}
        self.machines[name] = renamed
        for fact in self._facts:
            if machine in fact.copies:
                fact.copies[renamed] = fact.copies.pop(machine)
        self.removed[machine.name] = self.new_fact([renamed])
        # It is silenced until its silences have followed it. Nobody is sure to know that.
        self.silences[name] = Silence(LONG_AGO, self.now + RENAME_SECONDS, Fact({}))
        self.former_names[name] = machine.name
        self._start(renamed)

    def _damage(self, machine, pattern):
        for fact in self._facts:
            is_hit = pattern == "*" or fact.is_configuration == ("config" in pattern)
            if is_hit and fact.copies.pop(machine, None) is not None:
                fact.damaged.add(machine)
        if pattern == "*":
            machine.members = set()
            machine.last_cron_ping = LONG_AGO
        self.last_fault = machine.damaged_at = self.now

    def _update(self):
        running = self.running
        for machine in self.machines.values():
            reached = [each for each in running if each.network == machine.network]
            if machine in reached and all(each.is_device for each in reached):
                reached = [machine]  # two NATs need a relay
            machine.contacts = {
                each: machine.contacts.get(each, self.now) for each in reached if machine.is_running
            }
            others = self.machines.keys() - self.removed.keys() - {machine.name}
            machine.knows_time &= any(
                not self.machines[name].is_guest or self.machines[name] in machine.contacts
                for name in others
            )
            is_on = machine.state in ("running", "suspended")
            if is_on and machine.clock != "right" and not machine.knows_time:
                machine.unchecked_since = min(machine.unchecked_since, self.now)
                machine.last_lost_in_time = self.now
            else:
                machine.unchecked_since = math.inf
        for machine in running:
            machine.measured = machine.values | {"clock": machine.clock}
            memory = machine.values["memory"]
            machine.memory_peak = max(machine.memory_peak, memory) if memory > 40 else memory
            machine.has_been_nearly_full |= 80 <= memory < 95
            if any(each.is_permanent for each in machine.contacts):
                machine.has_slept_alone = False
        if self.shop != "works" or self.now - self.cron_pinged[0] > 45 or len(self.groups) > 1:
            self.last_trouble_of_dependants = self.now
        if any(machine.is_lost_in_time for machine in running):
            self.last_fault = self.now
        is_split = len({each.network for each in running}) > 1
        if is_split or self.broken or self.packet_loss or self.without_dns:
            self.last_fault = self.now
