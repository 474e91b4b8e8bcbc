"""Adds shared checks and 5% packet loss to the long-run scenario.

On every eventful day, sites fail and recover, an admin pauses, removes and silences checks, and up
to half of the servers lose their internet connection or their resolver. The workers of each wave
are assigned checks too, and die seconds later.
"""

import asyncio

from priomon_node.probes.result import Cause
from tests.longrun.judge import CHECK_INTERVAL, MINUTE, Check
from tests.longrun.scenario import EVENTS, SERVERS, Scenario

PACKET_LOSS = 0.05
PUBLIC_SITES = ("shop", "blog", "wiki", "mail", "api", "cdn")
PRIVATE_SITES = ("nas", "printer", "router")
# These never fail. Without them, a machine sometimes could not tell that it is offline.
STEADY_SITES = ("search", "news")
FAILURES = (Cause.STATUS, Cause.REFUSED, Cause.TIMEOUT, Cause.TIMEOUT, Cause.UNKNOWN_HOST)


class CheckScenario(Scenario):
    guests_per_wave = 2  # guests get no checks, and take most of the CPU time

    def __init__(self, world, seed, events):
        super().__init__(world, seed, events)
        world.packet_loss = PACKET_LOSS
        self.sites = {
            name: world.internet.add_site(f"{name}.example", is_public=name not in PRIVATE_SITES)
            for name in (*PUBLIC_SITES, *PRIVATE_SITES, *STEADY_SITES)
        }
        self.active_checks = set()

    async def set_up(self):
        await super().set_up()
        await self.add_checks(*self.sites)
        await asyncio.sleep(CHECK_INTERVAL)

    async def run_day(self):
        activities = [self.vary_site(name) for name in (*PUBLIC_SITES, *PRIVATE_SITES)]
        activities += [self.break_connections(), self.edit_checks()]
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(activity) for activity in activities]
            await super().run_day()
            for task in tasks:
                task.cancel()
        self.world.internet.probes.clear()

    def record_check(self, name):
        check = Check(name not in PRIVATE_SITES, self.sites[name].failure is not None)
        self.record("check", name, check)

    async def add_checks(self, *names):
        """Add checks, or resume them if they are paused."""
        checks = {
            name: {"target": f"https://{name}.example/", "every": f"{CHECK_INTERVAL}s"}
            for name in names
        }
        await self.any_server().request("POST", "/v1/check-definitions", {"checks": checks})
        self.active_checks.update(names)
        for name in names:
            self.record_check(name)

    async def vary_site(self, name):
        """Let a site fail and recover, sometimes too briefly for an alert."""
        site = self.sites[name]
        while True:
            is_brief = self.random.random() < 0.2
            low, high = (1, 20) if is_brief else (MINUTE, 6 * MINUTE)
            await asyncio.sleep(self.random.uniform(low, high))
            site.failure = None if site.failure else self.random.choice(FAILURES)
            if name in self.active_checks:
                self.record_check(name)

    async def break_connections(self):
        internet = self.world.internet
        while True:
            await asyncio.sleep(self.random.uniform(10, MINUTE))
            broken = self.random.choice((internet.offline, internet.without_resolver))
            hosts = self.random.sample(self.servers, self.random.randint(1, SERVERS // 2))
            names = [host.name for host in hosts]
            self.note(f"{'offline' if broken is internet.offline else 'no resolver'}: {names}")
            self.counts["lost connections"] += len(hosts)
            broken.update(hosts)
            try:
                await asyncio.sleep(self.random.uniform(5, 3 * MINUTE))
            finally:
                broken.clear()
                self.note("all connections work again")

    async def edit_checks(self):
        while True:
            await asyncio.sleep(self.random.uniform(MINUTE, 2 * MINUTE))
            # A server that has just started may not have heard of the last edit.
            if self.world.isolated or not all(map(self.is_settled, self.servers)):
                continue
            if inactive := sorted(self.sites.keys() - self.active_checks):
                await self.add_checks(*inactive)
                continue
            name = self.random.choice((*PUBLIC_SITES, *PRIVATE_SITES))
            action = self.random.choice(("silence", "pause", "remove"))
            server = self.any_server()
            if action == "silence":
                await server.request("POST", "/v1/silences", {"nodes": name, "seconds": MINUTE})
                self.record("silence", ("", name), self.world.time() + MINUTE)
                continue
            if action == "pause":
                await server.request("POST", f"/v1/checks/{name}/pause")
            else:
                await server.request("DELETE", f"/v1/checks/{name}")
            self.active_checks.remove(name)
            self.record("check", name, None)

    async def internet_outage(self):
        """Take the whole cluster offline. Its notification receiver is in the local network."""
        self.world.internet.outage = self.random.choice((Cause.TIMEOUT, Cause.RESOLVER))
        self.record("internet", value=False)
        await asyncio.sleep(self.random.uniform(3 * MINUTE, 5 * MINUTE))
        self.world.internet.outage = None
        self.record("internet", value=True)


CHECK_EVENTS = EVENTS | {"internet_outage": CheckScenario.internet_outage}
