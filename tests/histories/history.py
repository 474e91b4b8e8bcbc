"""Defines a history, and generates one from a seed.

A machine's name gives its role: `a1` and `b2` are servers at the sites a and b, `laptop1` has its
`down` rule off, `guest1` is a guest, and `device1` has a data budget and is behind its own NAT. A
step is a tuple of plain values. It does nothing where it makes no sense, so any part of a history
is a history too.

    ("wait", SECONDS)
    ("settle",)                      wait until all that is due has arrived, or is overdue
    ("sleep", SECONDS)               suspend all machines together, which costs no CPU time

    ("memory", MACHINE, PERCENT)     one of `MEMORY_LEVELS`
    ("disk", MACHINE, PATH, PERCENT)
    ("container", MACHINE, STATE)    "ok" or "failing"
    ("array", MACHINE, STATE)        "ok", "warning" or "failing"
    ("shop", STATE)                  the target of a check "works", "fails" or "hangs"
    ("backup", MACHINE, OUTCOME)     a job reports "success" or "failure" to a machine
    ("cron", STATE)                  a job that pings regularly "runs" or "hangs"

    ("crash", MACHINE), ("stop", MACHINE), ("suspend", MACHINE)
    ("start", MACHINE)               start or resume a machine, or let a new one join
    ("crash_sender", SECONDS)        crash the sender of the next message, this long after it
    ("stop_sender",)                 stop it cleanly, before it has the channel's response
    ("damage", MACHINE, PATTERN)     truncate state files of a machine that is off
    ("clock", MACHINE, STATE)        its clock is "right", in "1970", or one of `CLOCK_ERRORS`
    ("garble", MACHINE, NAME)        store "disk_full", "shop" or "backup" in a form that no agent
                                     can read, as a later release might
    ("ungarble", MACHINE)            undo that
    ("isolate", MACHINE, ...)        give these machines a network of their own
    ("block", MACHINE, DIRECTION)    drop only what it sends ("out") or receives ("in")
    ("heal",)                        end all partitions and blocks
    ("lose_packets", PERCENT)
    ("lose_dns", MACHINE, ...)       exactly these machines cannot look up the check's target
    ("break", CHANNEL, HOW, MACHINE, ...)  it "refuses" connections, "hangs", "denies" access or
                                     "throttles", for these or for all machines
    ("mend", CHANNEL)
    ("restrict", CHANNEL, KIND)      it refuses some messages for good, for their "size", for a
                                     phrase in their "text", or for the name of a "rule"

    ("silence", MACHINE, TARGET, SECONDS)  this and the next steps are an admin's request to MACHINE
    ("plan", MACHINE, TARGET, DELAY, SECONDS)  a silence that starts later
    ("depend", MACHINE, HOST)        as the first step: "shop" and "cron" depend on a machine
    ("quiet", MACHINE, MINUTES)      at the start: the pager's quiet hours end after about this time
    ("depend", MACHINE, HOST, "inferred")  the same, but only the runs of "cron" name the machine
    ("add", MACHINE, CHANNEL)
    ("remove", MACHINE, NAME)        a channel, check, heartbeat, rule, or machine that is off
    ("filter", MACHINE, CHANNEL, NAME)  give a channel one of the `FILTERS`, and a new password
    ("rename", MACHINE, NAME)        give a machine that is off another name, and start it
    ("change_key", KIND, HOW)        the next stage of a "rotation", or a "replacement" in one step,
                                     which agents apply by "reload" or "restart"
"""

from random import Random
from typing import NamedTuple

# Memory is full at 95%, but one machine's settings file says 80%.
PERIOD_SECONDS = 2
MEMORY_LEVELS = (40, 85, 99)
DISK_LEVEL_OF_SHARED_RULE = 70  # the built-in rule would not fire yet
MOUNT_POINTS = ("/", "/var")
SHARED_CHANNELS = ("chat", "pager")
PHONE_CHANNEL = "pager"  # it gets one alert per cause, and the others are plain webhooks
SETTINGS_CHANNEL = "mail"  # in the settings file of every machine
CHANNELS = (*SHARED_CHANNELS, SETTINGS_CHANNEL)
YEAR_SECONDS = 365 * 24 * 3600
CLOCK_ERRORS = {"right": 0, "a year ahead": YEAR_SECONDS, "a year behind": -YEAR_SECONDS}
FILTERS = {
    "all": {},
    "critical": {"severity": "critical"},
    "warning": {"severity": "warning"},
    "outages": {"rules": ["down", "check_d*"]},
    "site b": {"subjects": ["location=b", "shop", "/var"]},
}

# Small clusters are more frequent, because they have more special cases and cost less.
CLUSTERS = {
    "a1": 3,
    "a1 a2": 3,
    "a1 b1": 1,
    "a1 laptop1": 2,
    "a1 a2 a3": 5,
    "a1 a2 b1": 2,
    "a1 laptop1 laptop2": 2,
    "a1 guest1 guest2": 1,
    "a1 a2 b1 b2": 1,
    "a1 a2 a3 b1 b2 b3": 1,
    "a1 a2 a3 b1 laptop1 guest1": 1,
}
CLUSTERS_WITH_DEVICES = (
    "a1 a2 device1 device2 device3",
    "a1 a2 a3 device1 device2",
    "a1 a2 a3 a4 device1 device2 device3",
)
DEVICE_BUDGET = "30MB/month"
DEVICE_INTERVAL_SECONDS = 45  # the send interval of that budget, rounded up
FIRST_SEED_WITH_DEVICES = 10_000
PAUSES_SECONDS = (0, 0, 1, 2, 5, 10, 15, 25, 40)


class History(NamedTuple):
    """The machines of a cluster, separated by spaces, and what happens to them."""

    machines: str
    steps: list
    period: int = PERIOD_SECONDS

    def __str__(self):
        """Return the history as Python source, for a regression test."""
        steps = "".join(f"        {step!r},\n" for step in self.steps)
        period = "" if self.period == PERIOD_SECONDS else f"    period={self.period},\n"
        return f"History(\n    {self.machines!r},\n    [\n{steps}    ],\n{period})".replace(
            "'", '"'
        )


def generate(seed):
    """Return the history for a seed. High seeds have devices, and faults of their lines."""
    generator = _Generator if seed < FIRST_SEED_WITH_DEVICES else _DeviceGenerator
    return generator(Random(f"history {seed}")).generate()


class _Generator:
    """Interleaves *stories*, such as a crash and the later start, so that they overlap."""

    def __init__(self, random):
        self.random = random
        (self.cluster,) = random.choices(list(CLUSTERS), list(CLUSTERS.values()))
        self.machines = self.cluster.split()

    def generate(self):
        random = self.random
        problems = [self.memory, self.memory, self.disk, self.health, self.shop, self.backup]
        problems += [self.shop, self.cron]
        changes = [self.restart, self.silence, self.removal, self.addition, self.join, self.keys]
        changes += [self.rename, self.maintenance]
        faults = [self.crash, self.crash_sender, self.suspend, self.power_cut, self.damage]
        faults += [self.partition, self.partition, self.flaky_link, self.packet_loss, self.dns]
        faults += [self.channel_outage] * 3 + [self.uplink_outage, self.long_wait, self.sleep]
        kinds = random.choices(problems, k=random.randint(1, 3))
        kinds += random.choices(changes, k=random.randint(0, 2))
        # Only a history without faults shows that nothing is sent twice.
        kinds += random.choices(faults, k=random.choice((0, 1, 2, 2, 3, 4)))
        steps = self.interleave([kind() for kind in kinds])
        self.insert_filters(steps)
        if random.random() < 0.3:
            self.insert(self.wrong_clock(), steps)
        self.insert_hosting(steps)
        self.insert_restrictions(steps)
        if random.random() < 0.15 and steps[0][0] != "depend":
            self.insert(self.unreadable_entry(), steps)
        self.insert_quiet_hours(steps)
        return History(self.cluster, steps)

    def interleave(self, stories):
        """Return the steps of some stories. A story is a list of scenes, each a list of steps."""
        random = self.random
        # Some stories are left unfinished.
        stories = [story[:-1] or story if random.random() < 0.25 else story for story in stories]
        steps = []
        while stories := [story for story in stories if story]:
            steps += random.choice(stories).pop(0)
            if random.random() < 0.08:
                steps.append(("settle",))
            elif seconds := random.choice(PAUSES_SECONDS):
                steps.append(("wait", seconds))
        return steps

    def insert_filters(self, steps):
        """Change the filter of one channel at random times, and often before the first step."""
        positions = [self.random.randint(0, len(steps)) for _ in range(self.pick(0, 0, 1, 2))]
        for position in sorted([*positions, *self.pick((), (0,))], reverse=True):
            steps.insert(position, ("filter", self.machine(), "chat", self.pick(*FILTERS)))

    def insert_restrictions(self, steps):
        """Often let a channel refuse some messages."""
        if kind := self.pick(None, None, "size", "text", "rule"):
            steps.insert(0, ("restrict", self.pick(*CHANNELS), kind))

    def insert_quiet_hours(self, steps):
        """Sometimes begin in the pager's quiet hours."""
        if minutes := self.pick(0, 0, 0, 0, 3, 6):
            position = max(
                (i + 1 for i, step in enumerate(steps) if step[0] == "depend"), default=0
            )
            steps[position:position] = [("quiet", "a1", minutes), ("wait", 10)]

    def insert_hosting(self, steps):
        """Often let the site and the job run on a machine, which may go down for maintenance."""
        if self.random.random() < 0.65:
            return
        host, pause = self.machine(), ("wait", self.pick(5, 30, 70))
        outage = [(self.pick("crash", "stop"), host), ("shop", "hangs"), ("cron", "hangs"), pause]
        repair = [("start", host), ("cron", "runs"), *self.pick([], [("shop", "works")])]
        plan = [("plan", self.machine(), host, self.pick(10, 30), self.pick(60, 180)), pause]
        scenes = self.pick([], [outage], [outage, repair], [outage, repair], [plan, outage, repair])
        self.insert(scenes, steps)
        # Without the pause, only the clocks could tell whether a removal of the check came later.
        steps[:0] = [("depend", "a1", host, *self.pick((), ("inferred",))), ("wait", 10)]

    def insert(self, scenes, steps):
        """Insert the scenes of a story at random times."""
        positions = sorted(self.random.randint(0, len(steps)) for _ in scenes)
        for position, scene in reversed(list(zip(positions, scenes, strict=True))):
            steps[position:position] = scene

    def pick(self, *options):
        return self.random.choice(options)

    def machine(self):
        return self.random.choice(self.machines)

    def some_machines(self):
        """Return one site, all laptops and guests, or up to half of the machines."""
        prefix = self.pick("b", ("laptop", "guest"), ())
        alike = [name for name in self.machines if name.startswith(prefix)]
        count = self.random.randint(1, (len(self.machines) + 1) // 2)
        return alike or self.random.sample(self.machines, count)

    def flap(self, bad, good):
        return [[bad], [good]] * self.pick(1, 1, 1, 2)

    # Problems

    def memory(self):
        name = self.machine()
        levels = self.pick((99, 40), (99, 40), (85, 40), (85, 99, 40), (99, 85, 40), (99, 40) * 2)
        return [[("memory", name, level)] for level in levels]

    def disk(self):
        name, path = self.machine(), self.pick(*MOUNT_POINTS)
        return self.flap(("disk", name, path, 99), ("disk", name, path, 40))

    def health(self):
        name = self.machine()
        if self.pick(True, False):
            return self.flap(("container", name, "failing"), ("container", name, "ok"))
        return [[("array", name, state)] for state in ("warning", "failing", "ok")]

    def shop(self):
        return self.flap(("shop", self.pick("fails", "fails", "hangs")), ("shop", "works"))

    def backup(self):
        outcomes = ("failure", "success") * self.pick(1, 1, 2)
        return [[("backup", self.machine(), outcome)] for outcome in outcomes]

    def cron(self):
        return [[("cron", "hangs"), ("wait", 40)], [("cron", "runs")]]

    # Changes that admins make

    def restart(self):
        name = self.machine()
        return [[("stop", name)], [("start", name)]]

    def silence(self):
        target = self.pick("*", "*", self.machine(), self.machine(), "shop", "backup")
        return [[("silence", self.machine(), target, self.pick(30, 60, 120))]]

    def maintenance(self):
        """Break something during a silence, and often repair it just before that ends."""
        name = self.machine()
        target, bad, good = self.pick(
            ("shop", ("shop", "fails"), ("shop", "works")),
            (name, ("container", name, "failing"), ("container", name, "ok")),
        )
        work = [("silence", self.machine(), target, 80), ("wait", 20), bad, ("wait", 58)]
        return self.pick([[*work, good]], [work, [good]])

    def removal(self):
        name = self.pick("pager", "pager", "shop", "backup", "disk_full", self.machine())
        shutdown = [[(self.pick("crash", "stop"), name)]] if name in self.machines else []
        return [*shutdown, [("remove", self.machine(), name)]]

    def addition(self):
        return [[("add", self.machine(), "phone")]]

    def join(self):
        return [[("start", self.pick("a8", "b8", "laptop8", "guest8"))]]

    def rename(self):
        name = self.machine()
        return [[("stop", name), ("wait", 2), ("rename", name, f"{name}0")]]

    def keys(self):
        how = self.pick("reload", "restart")
        if self.random.random() < 0.3:
            return [[("change_key", "replacement", how)]]
        return [[("change_key", "rotation", how)] for _ in range(3)]

    # Faults

    def crash(self):
        names = self.some_machines()
        return [[("crash", name) for name in names], [("start", name) for name in names]]

    def crash_sender(self):
        return [
            [("memory", self.machine(), 99), ("crash_sender", self.pick(0, 0, 1, 3))],
            [("start", name) for name in self.machines],
        ]

    def suspend(self):
        names = self.some_machines()
        return [[("suspend", name) for name in names], [("start", name) for name in names]]

    def power_cut(self):
        """Cut the power, or shut down as a UPS does. The machines return one by one."""
        how = self.pick("crash", "crash", "stop")
        cut = [*[(how, name) for name in self.machines], ("sleep", self.pick(20, 300, 7200))]
        order = self.random.sample(self.machines, len(self.machines))
        return [cut, *[[("start", name)] for name in order]]

    def damage(self):
        name = self.machine()
        pattern = self.pick("store-config.json", "store-incidents.json", "alerts.json", "*")
        return [[("crash", name), ("damage", name, pattern), ("wait", 2), ("start", name)]]

    def wrong_clock(self):
        """Let one machine's clock jump, or be wrong in one or two boots, until NTP answers."""
        name = self.machine()
        error = (
            "clock",
            name,
            self.pick("1970", "1970", "a year ahead", "a year ahead", "a year behind"),
        )
        pause = ("wait", self.pick(3, 10, 30))
        boot = [(self.pick("crash", "stop"), name), error, ("wait", 2), ("start", name), pause]
        ntp = [*self.pick([], [], [], [("settle",)]), ("clock", name, "right")]
        return [*self.pick([[error, pause]], [boot], [boot, boot]), ntp]

    def unreadable_entry(self):
        name = self.machine()
        problems = {
            "disk_full": ("disk", name, "/", self.pick(DISK_LEVEL_OF_SHARED_RULE, 99)),
            "shop": ("shop", "fails"),
            "backup": ("backup", name, "failure"),
        }
        entry = self.pick("disk_full", *problems)
        scene = [problems[entry], ("wait", 45), ("garble", name, entry), ("wait", 90)]
        return [[*scene, ("ungarble", name), ("wait", 15)]]

    def partition(self):
        return [[("isolate", *self.some_machines())], [("heal",)]]

    def flaky_link(self):
        drop = [("isolate", *self.some_machines()), ("wait", self.pick(10, 45, 70)), ("heal",)]
        return [drop] * 3

    def packet_loss(self):
        return [[("lose_packets", 5)], [("lose_packets", 0)]]

    def dns(self):
        return [[("lose_dns", *self.some_machines())], [("lose_dns",)]]

    def channel_outage(self):
        channel, how = self.pick(*CHANNELS), self.pick("refuses", "hangs", "denies", "throttles")
        return [
            [("break", channel, how, *self.pick((), self.some_machines()))],
            [("mend", channel)],
        ]

    def uplink_outage(self):
        return [
            [("break", channel, "refuses") for channel in CHANNELS],
            [("mend", channel) for channel in CHANNELS],
        ]

    def long_wait(self):
        return [[("wait", self.pick(120, 200, 420))]]

    def sleep(self):
        return [[("sleep", self.pick(700, 4000, 90_000))]]


class _DeviceGenerator(_Generator):
    """Draws faults that last for several send intervals, and at most one other story."""

    def __init__(self, random):
        self.random = random
        self.cluster = random.choice(CLUSTERS_WITH_DEVICES)
        self.machines = self.cluster.split()
        self.servers = [name for name in self.machines if not name.startswith("device")]
        self.devices = [name for name in self.machines if name not in self.servers]

    def generate(self):
        fault = self.pick(self.site, self.site, self.one_way, self.one_way, self.uplink)
        stories = [[[fault(), ("wait", self.pick(120, 300))], [("heal",)]]]
        if other := self.pick(None, self.memory, self.crash, self.restart, self.packet_loss):
            stories.append(other())
        return History(self.cluster, [("wait", 60), *self.interleave(stories)])

    def site(self):
        return "isolate", self.pick(*self.servers), self.pick(*self.devices)

    def one_way(self):
        return "block", self.pick(*self.servers, self.machine()), self.pick("out", "out", "in")

    def uplink(self):
        """Cut some or all servers off from the devices."""
        count = self.random.randint(1, len(self.servers))
        return "isolate", *self.random.sample(self.servers, count)
