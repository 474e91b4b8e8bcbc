"""Histories in which the machine `db` is cloned. Nothing that is done on a copy may change it.

    ("wait", SECONDS)
    ("memory", PERCENT)     on db; its own rule fires at 80%, and a copy always uses 10%
    ("restart", MACHINE)    db or one of its peers, once the cluster has had time to see all copies
    ("boot", COPY)          the first boot copies the state directory of db
    ("rename", COPY)        boot or restart a copy under a name of its own
    ("stop", COPY), ("crash", COPY), ("down", COPY)

At the end, the copies that are still called db are taken down. The invariants are these:

1. The cluster's configuration never changes. (changed configuration)
2. The rule and the required container of db raise their alerts under any name. (lost alert)
3. No alert of db recovers while its problem lasts. (false resolution)
4. The accepted problem and the silence of db stay in effect. (ignored silence)
5. The history of db has its own values, and no others. (foreign history, lost history)
6. db is never reported as down, and has its name in the end. (false alert, lost name)
"""

import shutil
from collections import Counter
from random import Random

from priomon_node.runtime.concurrency import DiskWorker, Worker
from tests.histories.history import History
from tests.histories.judge import Violation
from tests.support.fake_host import item
from tests.support.programs import Cluster

COPIES = ("copy1", "copy2")
COPY_MEMORY, LOW_MEMORY, HIGH_MEMORY = 10, 40, 90
PAUSES_SECONDS = (0, 1, 2, 5, 10, 20, 50, 100)
TICK_SECONDS = 5
NOTICE_SECONDS = 60  # a node takes a new identity at least this soon
DUE_SECONDS = 150  # for that, an inspection, and the message
RULES = [
    {"rule": "db_memory", "nodes": ["db"], "metric": "memory", "above": 80, "for": "5s"},
    {"rule": "db_noisy", "nodes": ["db"], "metric": "memory", "above": 20, "for": "5s"},
]


def generate(seed):
    """Return the history for a seed."""
    random = Random(f"clones {seed}")
    machines = random.choice(("db a1", "db a1 a2", "db a1 a2"))
    levels = [HIGH_MEMORY, LOW_MEMORY, HIGH_MEMORY][: random.randint(1, 3)]
    stories = [[("memory", level) for level in levels]]
    stories += [[("restart", name)] for name in machines.split() if random.random() < 0.3]
    for copy in COPIES[: random.choice((1, 1, 2))]:
        actions = []
        for _ in range(random.choice((1, 1, 2))):
            actions += random.choice((["boot"], ["boot"], ["boot", "rename"], ["rename"]))
            actions += random.choice(([], ["stop"], ["crash"], ["down"]))
        stories.append([(action, copy) for action in actions])
    steps = []
    while stories := [story for story in stories if story]:
        steps += [random.choice(stories).pop(0), ("wait", random.choice(PAUSES_SECONDS))]
    return History(machines, steps)


def play(history, timeline=None):
    """Play a history, and return an object that has its `violations` and `alerts`."""
    with Cluster(history="10 MB", period=history.period, disable=["cpu", "network"]) as cluster:
        cluster.replace(DiskWorker, "call", Worker.call)  # so that peers get history at once
        if timeline is not None:
            cluster.log = lambda text: print(f"{cluster.loop.now:8.1f} {text}", file=timeline)
        player = Player(cluster, history.machines.split())
        for step in history.steps:
            player.perform(step)
        player.finish()
    return player


class Player:
    """Performs the steps of a history, and collects the `violations` of the invariants."""

    def __init__(self, cluster, names):
        self.violations = []
        self.alerts = Counter()
        self._cluster, self._names = cluster, names
        self._db = cluster["db"]
        self._db_names = {"db", f"db@{self._db.address}"}
        self._open = set()  # the rule and node of each alert, as the channel knows them
        self._broken_since = {}  # by rule
        self._last_open = {}  # when each rule last had an open alert
        self._last_boot = 0.0
        self._set_up()
        self._configuration = self._read_configuration()

    @property
    def _now(self):
        return self._cluster.loop.now

    def _set_up(self):
        cluster, db = self._cluster, self._db
        db.hardware.report(item("md", "md0", "failing", "is degraded"))
        cluster.start(*self._names)
        cluster.wait(15)
        db.expect("POST", "/v1/accepted", {"node": "db", "name": "md0"})
        db.expect("POST", "/v1/required", {"node": "db", "name": "web"})
        for rule in RULES:
            db.expect("POST", "/v1/alerts/rules", rule)
        cluster.wait(1)
        db.expect("POST", "/v1/silences", {"nodes": "db", "rule": "db_noisy", "seconds": 86400})
        cluster.wait(35)
        self._check_alerts()
        self.violations.clear()  # the array was reported before it was accepted
        self._broken_since["container_failing"] = self._now
        self._started_at = self._now

    def perform(self, step):
        """Perform a step, unless it makes no sense now."""
        cluster = self._cluster
        cluster.log(f"STEP {step}")
        match step:
            case "wait", seconds:
                self._wait(seconds)
            case "memory", percent:
                self._db.hardware.set_memory(percent)
                if percent == HIGH_MEMORY:
                    self._broken_since.setdefault("db_memory", self._now)
                else:
                    self._broken_since.pop("db_memory", None)
            case "restart", name:
                self._wait(self._last_boot + NOTICE_SECONDS - self._now)
                cluster.stop(name)
                cluster.start(name)
                self._wait(TICK_SECONDS)
            case "boot", name if not cluster[name].is_running:
                self._boot(cluster[name])
            case "rename", name:
                self.perform(("stop", name))
                self._boot(cluster[name], name=name)
            case "stop" | "crash" as action, name if cluster[name].is_running:
                getattr(cluster[name], action)()
            case "down", name if cluster[name].is_running:
                cluster[name].request("POST", "/v1/leave")
                self._wait(1)

    def _boot(self, copy, **settings):
        if not copy.state_dir.exists():
            shutil.copytree(self._db.state_dir, copy.state_dir)
            copy.settings["name"] = "db"
            copy.hardware.set_memory(COPY_MEMORY)
            copy.hardware.report(item("md", "md0", "ok", ""), item("container", "web", "ok", ""))
        self._cluster.start(copy.name, **settings)
        self._last_boot = self._now

    def finish(self):
        """End the conflict, and check what it has left behind."""
        for name in COPIES:
            if self._cluster[name].settings.get("name") == "db":
                self.perform(("down", name))
        self._wait(DUE_SECONDS)
        if self._db.agent.identity.name != "db":
            self._report("lost name", f"db is called {self._db.agent.identity.name}")
        for name in self._names:
            self._check_history(self._cluster[name])
        while self._cluster.errors:
            self._report("exception", self._cluster.errors.pop())

    def _wait(self, seconds):
        end = self._now + seconds
        while (remaining := end - self._now) > 1e-6:
            self._cluster.wait(min(remaining, TICK_SECONDS))
            self._check_alerts()
        if (found := self._read_configuration()) != self._configuration:
            self._report("changed configuration", f"{self._configuration} became {found}")

    def _read_configuration(self):
        def get(path):
            return self._db.expect("GET", f"/v1/{path}")

        return (
            [(each["rule"], each["nodes"]) for each in get("alerts")["rules"] if each["shared"]],
            get("required")["required"],
            [(each["node"], each["name"]) for each in get("accepted")["accepted"]],
            [each["nodes"] for each in get("silences")["silences"] if each["rule"]],
        )

    def _check_alerts(self):
        channel = self._cluster.channel
        for alert in channel.alerts:
            self._cluster.log(f"MESSAGE [{alert['rule']}, {alert['reason']}] {alert['text']}")
            if alert["node"] in self._db_names:
                self._receive(alert)
        channel.messages.clear()
        self._last_open |= {rule: self._now for rule, _ in self._open}
        for rule, since in self._broken_since.items():
            if self._now - max(since, self._last_open.get(rule, 0)) > DUE_SECONDS:
                self._report("lost alert", rule)

    def _receive(self, alert):
        rule, node = alert["rule"], alert["node"]
        if alert["state"] == "firing":
            self.alerts[rule] += 1
            self._open.add((rule, node))
            if rule in ("db_noisy", "array_degraded"):
                self._report("ignored silence", alert["text"])
            if rule == "down":
                self._report("false alert", alert["text"])
            return
        self._open.discard((rule, node))
        has_lasted = self._now - self._broken_since.get(rule, self._now) > NOTICE_SECONDS
        # An alert under the temporary name ends with that name.
        if has_lasted and (node == "db" or alert["reason"] != "removed"):
            self._report("false resolution", alert["text"])

    def _check_history(self, host):
        seconds = round(self._now - self._started_at)
        chart = host.expect("GET", f"/v1/history/db?seconds={seconds}&points={seconds // 20}")
        lows = chart["metrics"].get("memory", {"low": [None] * 2})["low"][:-1]
        if None in lows:
            self._report("lost history", f"on {host.name}: {lows}")
        if any(low is not None and low < LOW_MEMORY - 1 for low in lows):
            self._report("foreign history", f"on {host.name}: {lows}")

    def _report(self, kind, detail):
        self.violations.append(Violation(self._now, kind, detail))
