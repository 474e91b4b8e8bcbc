"""Fills the demo cluster with everything that the page shows, either healthy or in trouble.

Machines, heartbeats, uptime and past incidents go through the agent's own stores. The checks are
only listed, because probing them would send requests to other hosts.
"""

from __future__ import annotations

import math
import time
from random import Random

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.config import SECOND
from priomon_core.shared.busiest import rank_consumers
from priomon_core.shared.facts import publish_facts
from priomon_core.shared.filesystems import FileSystem, publish_filesystems
from priomon_core.shared.health import Counts, publish_health
from priomon_core.shared.status import StatusStore
from priomon_monitor.alerts.maintenance import parse_plan, put_plans
from priomon_monitor.checks.recording import METRICS
from priomon_monitor.checks.uptime_record import Interval, Record
from priomon_monitor.heartbeats.pings import PingDetails
from priomon_monitor.history.incidents import encode_context, encode_episode
from priomon_node.cluster.machine_status import describe_busiest
from tests.support.sample_status import CONSUMERS, FACTS, PROBLEMS, sample_check

MINUTE, HOUR, DAY = 60, 3600, 86_400
DEAD_MACHINE = "web-3"
DIED_SECONDS_AGO = 380
# The name, group, target, response time in ms and days left on the certificate.
CHECKS = (
    ("shop", "Websites", "https://shop.example/", 142, 61),
    ("blog", "Websites", "https://blog.example/", 84, 47),
    ("api", "Websites", "https://api.example/health", 58, 72),
    ("docs", "Websites", "https://docs.example/", 96, 83),
    ("gitea", "Services", "https://git.example/", 31, 29),
    ("nextcloud", "Services", "https://cloud.example/", 210, 54),
    ("postgres", "Services", "db-1:5432", 2, None),
    ("router", "Network", "ping:192.168.1.1", 1, None),
    ("resolver", "Network", "dns:example.org", 12, None),
)
ON_DEAD_MACHINE = ("shop", "gitea", "nextcloud")
# The name, interval, usual duration, machine, and seconds since the last run.
JOBS = (
    ("nightly-backup", DAY, 14 * MINUTE, "nas", 5 * HOUR),
    ("pg-dump", 6 * HOUR, 130, "db-1", 2 * HOUR),
    ("photo-sync", HOUR, 40, "nas", 22 * MINUTE),
    ("renew-certificates", DAY, 6, "gateway", 9 * HOUR),
)
# The rule, subject, severity, title, seconds since the start, and duration.
PAST_INCIDENTS = (
    ("check_down", ("", "check", "blog"), "critical", "blog is down: HTTP 502", 2400, 270),
    ("down", ("nas",), "critical", "nas is down", 2000, 240),
    ("memory_full", ("db-1",), "warning", "memory on db-1 is 96% full", 1.3 * DAY, 5 * HOUR),
    ("check_down", ("", "check", "shop"), "critical", "shop is down: timeout", 2.6 * DAY, 1500),
    (
        "disk_full",
        ("nas", "filesystem", "/srv"),
        "warning",
        "/srv on nas is 91% full",
        4 * DAY,
        DAY,
    ),
    ("down", ("web-2",), "critical", "web-2 is down", 5.2 * DAY, 3 * HOUR),
    ("check_down", ("", "check", "blog"), "critical", "blog is down: HTTP 500", 17 * DAY, 2 * HOUR),
)
CONTAINERS = ("caddy", "gitea", "immich", "jellyfin", "paperless", "postgres", "redis")
SYSTEMS = ("Debian GNU/Linux 12 (bookworm)", "Ubuntu 24.04.1 LTS", "Fedora Linux 41")
FAILED_OUTPUT = b"pg_dump: dumping table orders\npg_dump: error: No space left on device"


class DemoContent:
    """The content of one agent's cluster. `machines` are those of demo_cluster.py, by name."""

    def __init__(self, program, machines, is_in_trouble):
        self._program = program
        self._agent = program.agent
        self._machines = dict(machines)
        self._is_in_trouble = is_in_trouble
        self._began = time.time()
        self._random = Random(5)

    def outages(self, check):
        """Return the start and end of each outage of a check, in seconds before the demo began."""
        found = [
            (ago, ago - seconds)
            for _, subject, _, _, ago, seconds in PAST_INCIDENTS
            if subject == ("", "check", check)
        ]
        if self._is_in_trouble and check in ON_DEAD_MACHINE:
            found.append((DIED_SECONDS_AGO, 0))
        return found

    def record_step(self, history, ago):
        """Record the checks and outages of one step of the replayed history."""
        values = {}
        for name, _, _, milliseconds, _ in CHECKS:
            is_down = any(end <= ago <= start for start, end in self.outages(name))
            noise = 1 + 0.2 * math.sin(ago / 2000) + 0.3 * self._random.random() ** 3
            values[f"check:{name}"] = (0, None) if is_down else (100, milliseconds * noise)
        history.record_subjects(METRICS, values)

    def was_down(self, name, ago):
        """Return whether a machine was in a past outage some seconds before the demo began."""
        return any(
            (rule, subject) == ("down", (name,)) and start - seconds <= ago <= start
            for rule, subject, _, _, start, seconds in PAST_INCIDENTS
        )

    async def install(self):
        """Add everything except the history of values."""
        for name, machine in self._machines.items():
            self._publish_status(name, machine)
        self._agent.node.stores.status.publish_topics = lambda *_: None  # not this host's facts
        self._answer_queries()
        self._add_checks()
        for job in JOBS:
            self._add_job(*job)
        self._plan_maintenance()
        if self._program.monitor.history is not None:
            await self._add_past_incidents(self._program.monitor.history)

    # Machines

    def _publish_status(self, name, machine):
        status, now, random = self._agent.node.stores.status, self._agent.now_ns(), Random(name)
        if name != self._agent.identity.name:
            table, status = status.table, StatusStore(None, lambda: name)
            status.table = table
        facts = FACTS._replace(
            os=random.choice(SYSTEMS),
            cores=random.choice((2, 4, 8, 16)),
            memory_bytes=random.choice((4e9, 8e9, 16e9, 32e9)),
            boot_unix_seconds=self._began - random.uniform(2, 120) * DAY,
            reboot_pending=name == "web-1",
        )
        publish_facts(status, facts, now)

        percent = machine.values[3]
        size = 8 * 10**12 if name == "nas" else random.choice((128, 256, 512)) * 10**9
        filesystems = [
            FileSystem(
                "/srv" if name == "nas" else "/", size, round(size * percent / 100), percent
            ),
            FileSystem("/boot", 10**9, 11 * 10**7, 11.0),
        ]
        publish_filesystems(status, filesystems, now)

        problems = PROBLEMS if self._is_in_trouble and name == "nas" else ()
        containers = self._containers(name)
        running = sum(each["state"] == "running" for each in containers)
        stopped = len(containers) - running
        counts = {
            "container": Counts(ok=len(containers), running=running, stopped=stopped),
            "unit": Counts(ok=random.randint(30, 60)),
            "disk": Counts(warning=1, ok=1) if problems else Counts(ok=2),
            "md": Counts(failing=1) if problems else Counts(),
        }
        publish_health(status, counts, problems, now, machine.identity.generation)

    def _containers(self, machine):
        random = Random(machine)
        names = CONTAINERS if machine == "nas" else random.sample(CONTAINERS, random.randint(2, 5))
        containers = []
        for name in sorted(names):
            is_running = (machine, name) != ("nas", "paperless")
            containers.append(
                {
                    "name": name,
                    "state": "running" if is_running else "stopped",
                    "health": "ok",
                    "cpu_percent": 4 * random.random() ** 2 if is_running else None,
                    "memory_bytes": 1.2e9 * random.random() ** 2 if is_running else None,
                }
            )
        return containers

    def _answer_queries(self):
        """Answer what the agent would ask other machines."""

        async def describe_containers(machine):
            return {"items": self._containers(machine), "note": ""}

        async def describe_history(_machine, container, seconds):
            random = Random(container)
            times = [*range(int(time.time() - seconds), int(time.time()), int(seconds / 48))]
            cpu = [1 + 4 * random.random() ** 4 for _ in times]
            memory = [7e8 + 5e7 * math.sin(moment / seconds * 9) for moment in times]
            return {
                "times": times,
                "running_percent": [100] * len(times),
                "cpu_percent": cpu,
                "max_cpu_percent": [1.4 * value for value in cpu],
                "memory_bytes": memory,
                "max_memory_bytes": memory,
                "note": "",
            }

        async def describe_processes(_machine):
            return describe_busiest(rank_consumers(CONSUMERS, 4))

        inventory = self._program.monitor.inventory
        inventory.containers.describe = describe_containers
        inventory.containers.describe_history = describe_history
        inventory.busiest.describe = describe_processes

    # Checks

    def _add_checks(self):
        rows = [self._check_row(*check) for check in CHECKS]
        checks = self._program.monitor.checks
        checks.row_sources.append(lambda: [row.copy() for row in rows])
        names = [name for name, *_ in (*CHECKS, *JOBS)]
        checks.uptime.merge({("", name): self._uptime(name) for name in names}, time.time())

        if not self._is_in_trouble:
            return
        real_notices = self._program.monitor.alerting.evaluator.notices
        failing = [self._notice(row) for row in rows if row["state"] != "up"]

        def notices():
            since = {"since_seconds": time.time() - self._began + DIED_SECONDS_AGO}
            merged = [*real_notices(), *(notice | since for notice in failing)]
            return sorted(merged, key=lambda each: (each["severity"], each["rule"] != "down"))

        self._program.monitor.alerting.evaluator.notices = notices

    def _check_row(self, name, group, target, milliseconds, days):
        state, reason, seconds = "up", "", milliseconds / 1000
        if self._is_in_trouble and name in ON_DEAD_MACHINE:
            state, reason, seconds = (
                "down",
                "connection timed out (seen from 3 of 3 machines)",
                None,
            )
        elif self._is_in_trouble and name == "docs":
            state, reason, days = "warning", "the certificate expires in 6 days", 6
        expires = days and self._began + (days + 0.5) * DAY
        row = sample_check(name, target, state, reason, seconds, group=group)
        since = None if state == "up" else DIED_SECONDS_AGO
        return row | {"certificate_expires": expires, "since_seconds": since}

    def _notice(self, row):
        name, is_down = row["name"], row["state"] == "down"
        rule = "check_down" if is_down else "certificate_expiring"
        problem = "is down" if is_down else "needs a new certificate"
        has_cause = is_down and DEAD_MACHINE in self._machines
        return {
            "id": Incident(rule, Subject("", "check", name)).key,
            "cause": Incident("down", Subject(DEAD_MACHINE)).key if has_cause else None,
            "node": "",
            "subject": {"kind": "check", "name": name},
            "severity": "bad" if is_down else "warn",
            "text": f"{name} {problem}: {row['reason']}.",
            "rule": rule,
            "state": "firing",
        }

    def _uptime(self, name):
        now, record = int(time.time()), Record()
        for start, end in self.outages(name):
            record.add(Interval(now - int(start), now - int(end), 0.0), now)
        record.add(Interval(now - 89 * DAY, now, 1.0), now)  # only what is not covered yet
        return record

    # Jobs and incidents

    def _add_job(self, name, interval, duration, machine, last_ago):
        """Add a heartbeat and its runs, with the agent's clock set back."""
        agent, service = self._agent, self._program.monitor.heartbeats
        clock, now = agent.now_ns, agent.now_ns()
        runs = 16
        agent.now_ns = lambda: now - (last_ago + runs * interval) * SECOND
        heartbeat = service.prepare(name, {"every": f"{interval}s"}, time.time())
        service.store(heartbeat)
        for number in reversed(range(runs)):
            agent.now_ns = lambda ago=last_ago + number * interval: now - ago * SECOND
            has_failed = name == "pg-dump" and (number == 9 or (self._is_in_trouble and number < 2))
            seconds = round(duration * self._random.uniform(0.75, 1.25) / (4 if has_failed else 1))
            details = PingDetails("", seconds, machine, FAILED_OUTPUT)
            service.ping(heartbeat, "1" if has_failed else "ok", details)
        agent.now_ns = clock

    def _plan_maintenance(self):
        start = (self._began // HOUR + 2 * 24) * HOUR
        fields = {"nodes": "gateway", "at": start, "for": "1h", "reason": "Kernel upgrade"}
        plans = [parse_plan(fields, self._began)]
        put_plans(self._agent.node.stores.config, plans, self._agent.now_ns(), self._began)

    async def _add_past_incidents(self, history):
        if self._is_in_trouble and DEAD_MACHINE in self._machines:
            # The agent would wait for its peers to confirm this.
            since, title = int(self._began - DIED_SECONDS_AGO), f"{DEAD_MACHINE} is down"
            episodes = {
                f"down {DEAD_MACHINE}": Episode(1, "critical", since, is_due=True, problem=title)
            }
            self._program.monitor.alerting.evaluator.ledger.put_episodes(
                episodes, self._agent.now_ns()
            )
        rows = []
        for rule, subject, severity, title, ago, seconds in PAST_INCIDENTS:
            if subject[0] and subject[0] not in self._machines:
                continue
            since = int(self._began - ago)
            episode = Episode(2, severity, since, int(since + seconds))
            episode = episode._replace(reason="recovered", problem=title)
            rows.append(encode_episode(Incident(rule, Subject(*subject)).key, episode))
        await history.add([], [*rows, *self._encode_planned_reboot()])

    def _encode_planned_reboot(self):
        since, cause = int(self._began - 3.2 * DAY), "down gateway"
        keys = {name: f"check_down:check:{name}" for name in ("gitea", "nextcloud")}
        for name, key in {"gateway": cause, **keys}.items():
            episode = Episode(2, "critical", since, since + 180, reason="recovered")
            episode = episode._replace(problem=f"{name} is down", cause=cause * (key != cause))
            yield from (encode_episode(key, episode), *encode_context(key, episode))
