"""The targets of checks."""

import asyncio
from dataclasses import dataclass, field
from typing import NamedTuple

from priomon_node.probes.guard import parse_address
from priomon_node.probes.result import Cause, Certificate, ProbeResult

REASONS = {
    Cause.STATUS: "HTTP 502",
    Cause.REFUSED: "{host} refused the connection",
    Cause.TIMEOUT: "{host} did not answer",
    Cause.STALLED: "{host} did not answer",
    Cause.UNKNOWN_HOST: "the name {host} does not exist",
    Cause.RESOLVER: "the lookup of {host} failed",
}


@dataclass
class FakeSite:
    """A target. No socket is ever opened to its `address`."""

    address: str
    failure: Cause | None = None
    seconds: float = 0.1
    certificate: Certificate | None = None
    failures_by_machine: dict[str, Cause] = field(default_factory=dict)


class ProbeRecord(NamedTuple):
    time: float
    machine: str
    host: str


class FakeInternet:
    """Answers probes from `sites`, by host name. Any other name is a site that works.

    The machines in `offline` reach no public address, and those in `without_resolver` resolve no
    name. The machines in `unplugged` reach nothing. If `outage` is set, all probes of public
    sites fail with that cause.
    """

    def __init__(self):
        self.sites = {}
        self.outage = None
        self.offline = set()
        self.without_resolver = set()
        self.unplugged = set()
        self.probes = []

    def add_site(self, host, is_public=True):
        network = "93.184.216." if is_public else "10.9.9."
        site = self.sites[host] = FakeSite(f"{network}{len(self.sites) + 1}")
        return site

    async def probe(self, machine, host, timeout, policy):
        self.probes.append(ProbeRecord(asyncio.get_running_loop().time(), machine, host))
        site = self.sites.get(host) or self.add_site(host)
        address = parse_address(site.address)
        if objection := policy(address):
            return ProbeResult(Cause.BLOCKED, objection)
        cause = site.failures_by_machine.get(machine, site.failure)
        if self.outage is not None and address.is_global:
            cause = self.outage
        elif machine in self.without_resolver:
            cause = Cause.RESOLVER
        elif machine in self.unplugged or (machine in self.offline and address.is_global):
            cause = Cause.TIMEOUT
        seconds = timeout if cause == Cause.TIMEOUT else site.seconds
        await asyncio.sleep(seconds)
        addresses = () if cause in (Cause.RESOLVER, Cause.UNKNOWN_HOST) else (site.address,)
        if cause is None:
            return ProbeResult(None, "", seconds, site.certificate, addresses=addresses)
        return ProbeResult(cause, REASONS[cause].format(host=host), seconds, addresses=addresses)
