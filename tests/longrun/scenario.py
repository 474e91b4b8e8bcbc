"""Generates the life of a cluster from a seed, and records what was true.

A cluster has `SERVERS` permanent machines. On each eventful day, memory and disks fill up and
recover, short-lived workers and guests come and go, and one larger event takes place, such as a
power cut. The quiet days in between are skipped.
"""

import asyncio
import shutil
from collections import Counter
from contextlib import contextmanager
from itertools import count
from random import Random

from tests.longrun.hosts import Host
from tests.longrun.judge import (
    AWAY_AFTER,
    CUT_OFF,
    DAY,
    GUEST_EXPIRY,
    MINUTE,
    Alert,
    Fact,
    Notification,
    Rule,
)

SERVERS = 6
MOUNT_POINTS = ("/", "/home", "/var")
LEVELS = (40.0, 88.0, 99.0)  # percent; each is far from every threshold
THRESHOLDS = (80, 95)
RULE_WAIT_SECONDS = 30
# A machine counts towards the majority for 30 s after it is declared dead, which can take 20 s. So
# that the servers keep their majority, a wave has fewer deaths than there are servers, and lasts
# until its deaths no longer count.
WAVE_SECONDS = 60
VISIT_SECONDS = 4
JOIN_SECONDS = 10
WORKERS_PER_WAVE = 3
GUESTS_PER_WAVE = 8
VANISHING_GUESTS_PER_WAVE = 1
# After an event, so that the judge sees whether all that is due arrives.
SETTLE_SECONDS = 3 * MINUTE


class Scenario:
    guests_per_wave = GUESTS_PER_WAVE

    def __init__(self, world, seed, events):
        self.world = world
        self.random = Random(f"scenario {seed}")
        self.facts = []
        self.notifications = []
        self.counts = Counter()
        self.servers = []
        self.dead_workers = []
        self.rules = {}
        self._numbers = count()
        self._events = events
        self._upcoming_events = []
        world.on_message = self.receive

    def record(self, kind, key=None, value=None):
        self.facts.append(Fact(self.world.time(), kind, key, value))
        self.note(f"FACT {kind} {key} {value}")

    def note(self, text):
        """Write a line to the log, if there is one."""
        if self.world.log_stream is not None:
            print(f"{self.world.time():10.1f} {text}", file=self.world.log_stream)

    def receive(self, message):
        for part in message["alerts"]:
            subject = part.get("subject") or {}
            name = "" if subject.get("kind", "machine") == "machine" else subject["name"]
            alert = Alert(part["rule"], part["node"], name)
            if alert.rule == CUT_OFF.rule:
                alert = CUT_OFF
            notification = Notification(
                self.world.time(),
                alert,
                part["state"] == "firing",
                part["severity"],
                message["sender"],
            )
            self.notifications.append(notification)
            self.note(f"RECEIVED from {message['sender']}: {part['text']}")

    @contextmanager
    def blocked(self, reason):
        """Record that no notification can be delivered while the `with` block runs."""
        self.record("blocked", reason)
        yield
        self.record("unblocked", reason)

    async def run(self, days, after_day):
        await self.set_up()
        for day in range(1, days + 1):
            await self.run_day()
            after_day(day)
            with self.blocked("quiet days"):
                self.world.skip(self.random.uniform(0.2, 3) * DAY)
        await asyncio.sleep(SETTLE_SECONDS)

    async def set_up(self):
        for _ in range(SERVERS):
            self.servers.append(await self.add_host("server", MOUNT_POINTS))
        await asyncio.sleep(JOIN_SECONDS + 1)
        await self.any_server().request(
            "POST", "/v1/alerts/channels", {"add": "http://localhost:1/alerts"}
        )
        await self.set_rule("memory_full", Rule("memory", 95, RULE_WAIT_SECONDS))
        await self.set_rule("disk_full", Rule("storage", 95, RULE_WAIT_SECONDS))

    async def run_day(self):
        if not self._upcoming_events:  # every kind of event comes once before any comes again
            self._upcoming_events = self.random.sample(list(self._events), len(self._events))
        event = self._upcoming_events.pop()
        load = asyncio.create_task(self.vary_load())
        await self.run_wave()
        happening = asyncio.create_task(self._events[event](self))
        while event not in RISK_THE_MAJORITY and not happening.done():
            await self.run_wave(WORKERS_PER_WAVE - 1)
        await happening
        for _ in range(SETTLE_SECONDS // WAVE_SECONDS):
            await self.run_wave()
        load.cancel()

    # Building blocks

    def running_servers(self):
        return [
            host
            for host in self.servers
            if host.program is not None and host not in self.world.isolated
        ]

    def is_settled(self, host):
        """Return whether a host's agent has been running for long enough to know the cluster."""
        return host.program is not None and self.world.time() - host.started >= JOIN_SECONDS

    def any_server(self):
        return self.random.choice(list(filter(self.is_settled, self.running_servers())))

    def server_that_lists(self, worker):
        """Return a server that has a dead worker in its list of members.

        A server that was down while the worker ran learns of it only after about two minutes.
        """
        server = self.any_server()
        is_recent = self.world.time() - worker.started < SETTLE_SECONDS
        if is_recent and server.started > worker.started:
            return min(self.running_servers(), key=lambda host: host.started)
        return server

    async def add_host(self, role, mount_points=("/",)):
        number = next(self._numbers)
        host = Host(self.world, number, f"{role}-{number}", mount_points, guest=role == "guest")
        await host.start(self.running_servers())
        self.record_joined(host)
        return host

    def record_joined(self, host):
        self.record("joined", host.name)
        self.record("value", (host.name, "memory", ""), host.memory)
        for mount_point, percent in host.disks.items():
            self.record("value", (host.name, "storage", mount_point), percent)

    async def start(self, host):
        await host.start(self.servers)
        self.record("state", host.name, "up")

    async def stop(self, host):
        self.record("state", host.name, "stopped")
        await host.stop()

    async def crash(self, host):
        self.record("state", host.name, "crashed")
        await host.crash()

    def set_level(self, host, subject, percent):
        """Set the usage of the file system `subject`, or of memory if `subject` is empty."""
        if subject:
            host.disks[subject] = percent
        else:
            host.set_memory(percent)
        self.record("value", (host.name, "storage" if subject else "memory", subject), percent)

    def change_random_level(self, host):
        self.set_level(host, self.random.choice(("", *MOUNT_POINTS)), self.random.choice(LEVELS))

    async def set_rule(self, name, rule):
        body = {
            "rule": name,
            "metric": rule.metric,
            "above": rule.above,
            "for": f"{rule.wait}s",
            "severity": "warning",
        }
        await self.any_server().request("POST", "/v1/alerts/rules", body)
        self.rules[name] = rule
        self.record("rule", name, rule)

    async def vary_load(self):
        while True:
            await asyncio.sleep(self.random.uniform(2, 12))
            if servers := self.running_servers():
                self.change_random_level(self.random.choice(servers))

    async def run_wave(self, workers=WORKERS_PER_WAVE):
        """Start and stop some workers and guests, and remove workers that died earlier."""
        new_workers = [await self.add_host("worker") for _ in range(workers)]
        guests = [await self.add_host("guest") for _ in range(self.guests_per_wave)]
        await asyncio.sleep(VISIT_SECONDS)
        for guest in guests[VANISHING_GUESTS_PER_WAVE:]:
            await self.stop(guest)
            self.record("removed", guest.name)
        for guest in guests[:VANISHING_GUESTS_PER_WAVE]:
            await self.crash(guest)
            self.facts.append(Fact(self.world.time() + GUEST_EXPIRY, "removed", guest.name))
        for worker in new_workers:
            await self.crash(worker)
        for host in (*guests, *new_workers):
            shutil.rmtree(host.folder)
        self.counts["guests"] += len(guests)
        await asyncio.sleep(WAVE_SECONDS - VISIT_SECONDS)

        self.dead_workers += new_workers
        # So that some stay down for long, and across events.
        while len(self.dead_workers) > 2 * WORKERS_PER_WAVE:
            worker = self.dead_workers.pop(self.random.randrange(len(self.dead_workers)))
            await self.server_that_lists(worker).request("DELETE", f"/v1/nodes/{worker.name}")
            self.record("removed", worker.name)
            self.counts["removals"] += 1

    # Events

    async def rolling_restart(self):
        """Restart each server in turn.

        Its conditions change while its agent is stopped, as in an upgrade that frees a disk.
        """
        for host in self.random.sample(self.servers, SERVERS):
            await self.stop(host)
            self.change_random_level(host)
            await asyncio.sleep(self.random.uniform(1, 5))
            await self.start(host)
            await asyncio.sleep(self.random.uniform(1, 8))

    async def power_cut(self):
        """Crash all servers at once."""
        with self.blocked("power cut"):
            for host in self.servers:
                await self.crash(host)
            await asyncio.sleep(self.random.uniform(30, 3600))
            await self.boot_servers()
        await asyncio.sleep(SETTLE_SECONDS)

    async def cluster_shutdown(self):
        """Shut all servers down cleanly, as a UPS does, and keep them off for a long time."""
        with self.blocked("power cut"):
            for host in self.random.sample(self.servers, SERVERS):
                await self.stop(host)
                await asyncio.sleep(self.random.uniform(0, 5))
            await asyncio.sleep(self.random.uniform(AWAY_AFTER, 3600))
            await self.boot_servers()
        await asyncio.sleep(SETTLE_SECONDS)

    async def boot_servers(self):
        """Start the servers one by one, with empty memory and with some disks cleaned up."""
        for host in self.random.sample(self.servers, SERVERS):
            self.set_level(host, "", LEVELS[0])
            self.set_level(host, self.random.choice(MOUNT_POINTS), LEVELS[0])
            await self.start(host)
            await asyncio.sleep(self.random.uniform(0, 15))

    async def partition(self):
        minority = self.random.sample(self.servers, self.random.choice((1, 2)))
        self.world.isolated = self.world.internet.unplugged = set(minority)
        for host in minority:
            self.record("state", host.name, "isolated")
        await asyncio.sleep(self.random.uniform(20, 4 * MINUTE))
        self.world.isolated = self.world.internet.unplugged = set()
        for host in minority:
            self.record("state", host.name, "up")
        await asyncio.sleep(WAVE_SECONDS)

    async def server_crash(self):
        host = self.any_server()
        await self.crash(host)
        await asyncio.sleep(self.random.uniform(20, 4 * MINUTE))
        self.change_random_level(host)
        await self.start(host)

    async def long_shutdown(self):
        host = self.any_server()
        await self.stop(host)
        await asyncio.sleep(MINUTE)
        with self.blocked("quiet days"):
            self.world.skip(AWAY_AFTER + self.random.uniform(0, 2 * DAY))
        await asyncio.sleep(2 * MINUTE)
        await self.start(host)

    async def rename(self):
        host = self.any_server()
        await self.stop(host)
        await asyncio.sleep(2)
        self.record("removed", host.name)
        host.name = f"server-{next(self._numbers)}"
        await host.start(self.servers)
        self.record_joined(host)

    async def channel_outage(self):
        with self.blocked("channel outage"):
            self.world.receiver_is_up = False
            await asyncio.sleep(self.random.uniform(20, 4 * MINUTE))
            self.world.receiver_is_up = True

    async def rule_change(self):
        """Move a built-in rule to the other threshold, and add or remove a custom rule."""
        name = self.random.choice(("memory_full", "disk_full"))
        (other,) = set(THRESHOLDS) - {self.rules[name].above}
        await self.any_server().request("POST", "/v1/alerts/rules", {"rule": name, "above": other})
        self.rules[name] = self.rules[name]._replace(above=other)
        self.record("rule", name, self.rules[name])
        if self.rules.pop("memory_high", None):
            await self.any_server().request("POST", "/v1/alerts/rules", {"remove": "memory_high"})
            self.record("rule", "memory_high", None)
        else:
            await self.set_rule("memory_high", Rule("memory", THRESHOLDS[0], 2 * RULE_WAIT_SECONDS))

    async def silence(self):
        """Silence one server by its tag, and one disk of another, and fill both."""
        by_tag, by_disk = self.random.sample(self.servers, 2)
        mount_point, seconds = self.random.choice(MOUNT_POINTS), 2 * MINUTE
        await self.any_server().request(
            "POST", "/v1/silences", {"nodes": f"host={by_tag.name}", "seconds": seconds}
        )
        self.record("silence", (by_tag.name, ""), self.world.time() + seconds)
        await self.any_server().request(
            "POST",
            "/v1/silences",
            {"nodes": by_disk.name, "subject": mount_point, "seconds": seconds},
        )
        self.record("silence", (by_disk.name, mount_point), self.world.time() + seconds)
        for host in (by_tag, by_disk):
            for subject in MOUNT_POINTS:
                self.set_level(host, subject, LEVELS[-1])
        await asyncio.sleep(seconds)


EVENTS = {
    "rolling_restart": Scenario.rolling_restart,
    "power_cut": Scenario.power_cut,
    "cluster_shutdown": Scenario.cluster_shutdown,
    "partition": Scenario.partition,
    "server_crash": Scenario.server_crash,
    "long_shutdown": Scenario.long_shutdown,
    "rename": Scenario.rename,
    "channel_outage": Scenario.channel_outage,
    "rule_change": Scenario.rule_change,
    "silence": Scenario.silence,
}
# No workers or guests die during these events, because the servers would lose their majority and
# then owe no alerts.
RISK_THE_MAJORITY = {"rolling_restart", "power_cut", "cluster_shutdown", "partition"}
