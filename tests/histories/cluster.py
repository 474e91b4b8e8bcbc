"""A cluster whose machines, network, shop and channels behave as the truth of a history says."""

import asyncio
from unittest.mock import patch

from priomon_monitor.heartbeats import ping_requests
from priomon_node.probes.result import Cause, ProbeResult
from tests.histories.conditions import CRON_GRACE_SECONDS, CRON_INTERVAL_SECONDS, RULE_WAIT_SECONDS
from tests.histories.history import (
    CLOCK_ERRORS,
    DEVICE_BUDGET,
    FILTERS,
    MOUNT_POINTS,
    PHONE_CHANNEL,
    SETTINGS_CHANNEL,
    SHARED_CHANNELS,
)
from tests.histories.receivers import Receivers, channel_url
from tests.support.fake_host import item
from tests.support.programs import START_TIME, Cluster, Host
from tests.support.virtual_cluster import NatRouter

MAX_CLOCK_ERROR_SECONDS = 2.0
SHOP_ADDRESS = "10.9.9.1"  # no socket is ever opened to it
SHOP = {"target": "https://shop.invalid/", "every": "10s", "timeout": "5s", "public": "Shop"}
DISK_FULL = {"rule": "disk_full", "above": 60, "for": f"{RULE_WAIT_SECONDS}s"}
CRON = {"every": f"{CRON_INTERVAL_SECONDS}s", "grace": f"{CRON_GRACE_SECONDS}s"}


class HistoryHost(Host):
    """A host whose hardware, clock and settings follow its machine in the truth."""

    def __init__(self, cluster, name, address):
        if name.startswith("device"):
            number = len(cluster.routers)
            router = NatRouter(f"127.2.0.{number + 1}", inside=f"127.3.{number}.")
            address = address._replace(host=f"{router.inside}1")
            cluster.routers.append(router)
            cluster.hosts_by_ip[router.host] = self
        super().__init__(cluster, name, address)
        self._usual_clock_error = cluster.random.uniform(-1, 1) * MAX_CLOCK_ERROR_SECONDS
        self._garbled = None
        cluster.hosts_by_ip[address.host] = self

    @property
    def machine(self):
        return self.cluster.truth.machines[self.name]

    def default_settings(self):
        machine = self.machine
        tags = [f"location={'b' if self.name.startswith('b') else 'a'}"]
        memory_full = {"above": 80 if machine.has_strict_rule else 95, "for": RULE_WAIT_SECONDS}
        reachable = [host for host in self.cluster.hosts.values() if not host.machine.is_device]
        return super().default_settings() | {
            "data": DEVICE_BUDGET if machine.is_device else None,
            "tags": [*tags, "guest=yes"] if machine.is_guest else tags,
            "advertise": str(self.address),
            "seeds": [str(host.address) for host in reachable],
            "alerts": {"memory_full": memory_full},
        }

    def start(self):
        self.boot_time = self.cluster.loop.now - self.cluster.random.uniform(20, 60)
        self.set_clock()
        self.refresh()
        super().start()

    def resume(self):
        super().resume()
        self.refresh()
        if list(self.program.keyring.keys) != self.cluster.keys:
            self.reload()

    def refresh(self):
        """Write what the kernel and the root service report."""
        values, hardware = self.machine.values, self.hardware
        hardware.set_memory(values["memory"])
        hardware.set_disks({path: values[path] for path in MOUNT_POINTS})
        hardware.items = {
            "web": item("container", "web", values["container"], f"is {values['container']}"),
            "md0": item("md", "md0", values["array"], f"is {values['array']}"),
        }
        self.context.run(hardware.write_report)

    def set_clock(self):
        if self.machine.clock == "1970":
            self.clock_error = 1 - START_TIME - self.cluster.loop.now
        else:
            self.clock_error = self._usual_clock_error + CLOCK_ERRORS[self.machine.clock]

    def garble(self, name):
        """Replace an entry of the configuration with one that no agent can parse."""
        tables = self.shared.entries, self.checks.catalog.entries, self.heartbeats.entries

        async def garble():
            key, table = next(
                (key, table)
                for table in tables
                for key, each in table.read().items()
                if name == (each[0] if isinstance(each, tuple) else each.name)
            )
            self._garbled = self.agent.node.stores.config.find_long(key, 0)[key]
            table.write(key, '"of a later release"')

        self.run(garble())

    def ungarble(self):
        async def ungarble():
            agent, entry = self.agent, self._garbled
            agent.node.stores.config.put_long(entry.key, entry.text, agent.now_ns(), None)

        self.run(ungarble())

    def damage(self, pattern):
        for file in self.state_dir.glob(pattern):
            if file.is_file():
                file.write_bytes(file.read_bytes()[:-10])

    def list_configuration(self):
        """Return the names of the channels, shared rules, checks, jobs and plans of the agent."""
        alerts = self.expect("GET", "/v1/alerts")
        hosts = [each["channel"].split()[-1] for each in alerts["channels"]]
        rules = [each for each in alerts["rules"] if each["shared"]]
        return {
            *[host.removesuffix(".invalid") for host in hosts],
            *[each["rule"] for each in rules if each["nodes"] or each["severity"] != "off"],
            *[each["name"] for each in self.expect("GET", "/v1/checks")["checks"]],
            *[each["reason"] for each in self.expect("GET", "/v1/silences")["maintenance"]],
        }

    def read_status_page(self):
        """Return the public status page, or None if the agent has no public check."""
        status, html = self.request("GET", "/status", token=None, parse=bytes.decode)
        return None if status == 404 else html

    def list_warnings(self):
        """Return the problems of the agent itself that its page shows."""
        notices = self.context.run(self.evaluator.notices)
        return [notice["text"] for notice in notices if notice["rule"] == "agent"]


class Shop:
    """The target of the check."""

    def __init__(self, truth):
        self._truth = truth

    async def probe(self, machine, _host, timeout, _policy):
        if machine in self._truth.without_dns:
            return ProbeResult(Cause.RESOLVER, "the lookup failed")
        cause, reason, seconds = {
            "works": (None, "", 0.1),
            "fails": (Cause.STATUS, "HTTP 502", 0.1),
            "hangs": (Cause.TIMEOUT, "no answer", timeout),
        }[self._truth.shop]
        await asyncio.sleep(seconds)
        return ProbeResult(cause, reason, seconds, addresses=(SHOP_ADDRESS,))


class HistoryCluster(Cluster):
    """A cluster that calls `on_message(channel, message)` and `log(text)`."""

    host_class = HistoryHost
    network = "127.1.0."

    def __init__(self, truth, on_message, log):
        super().__init__(
            period=truth.period,
            disable=["cpu", "network"],
            disable_health=["process"],
            notify=[channel_url(SETTINGS_CHANNEL)],
        )
        self.truth = truth
        self.transport = Receivers(truth, on_message)
        self.internet = Shop(truth)
        self.log = log
        self.cut = self._is_cut
        self.loss = lambda source, target: truth.packet_loss
        self.hosts_by_ip = {}
        self._rotation_stage = 0
        self._ping_paths = {}

    def _is_cut(self, source, target):
        sender, receiver = (self.hosts_by_ip[each.host].machine for each in (source, target))
        is_open = (sender.blocked == "in" or not sender.network) and (
            receiver.blocked == "out" or not receiver.network
        )
        if is_open and (sender.blocked or receiver.blocked):
            return not (sender.is_running and receiver.is_running)
        return receiver not in sender.contacts

    def set_up(self):
        """Start the first machines, and give the cluster its channels, rules, check and jobs."""
        for name in self.truth.machines:
            self[name].start()
            self.wait(0.3)
        self.wait(3 * self.truth.period)
        host = self["a1"]
        requests = [
            *[("/v1/alerts/channels", {"add": channel_url(name)}) for name in SHARED_CHANNELS],
            ("/v1/alerts/rules", {"rule": "down", "severity": "off", "nodes": ["laptop*"]}),
            ("/v1/alerts/rules", DISK_FULL),
            ("/v1/silences", {"nodes": "*", "seconds": 60, "at": "in 100d", "reason": "move"}),
            ("/v1/check-definitions", {"checks": {"shop": SHOP}}),
        ]
        for path, body in requests:
            host.expect("POST", path, body)
        for name, schedule in {"backup": {"every": "300d"}, "cron": CRON}.items():
            response = host.expect("POST", "/v1/heartbeats", {"name": name, **schedule})
            self._ping_paths[name] = response["heartbeat"]["ping_path"]
        self.wait(10)

    def ping(self, name, job, outcome="success"):
        """Report a job's run to a machine. Return whether the machine recorded it."""
        path = self._ping_paths[job] + ("/fail" if outcome == "failure" else "")
        # All hosts have loopback addresses, from which an agent cannot tell who is calling.
        client = self.truth.host if job == "cron" else None
        with patch.object(ping_requests, "name_client", lambda *_: client or ""):
            status, response = self.hosts[name].request("GET", path, token=None)
        return status == 200 or "is saved" in response["error"]

    def administer(self, step):
        """Send the request for an admin's step. Return whether the agent accepted it."""
        match step:
            case "silence", _, target, seconds:
                request = "POST", "/v1/silences", {"nodes": target, "seconds": seconds}
            case "plan", _, target, delay, seconds:
                body = {"nodes": target, "seconds": seconds, "at": f"in {delay}s"}
                request = "POST", "/v1/silences", body
            case "depend", name, host, *is_inferred:
                job = {"name": "cron", **CRON, "depends": [] if is_inferred else [host]}
                self.hosts[name].expect("POST", "/v1/heartbeats", job)
                body = {"checks": {"shop": {**SHOP, "depends": [host]}}}
                request = "POST", "/v1/check-definitions", body
            case "quiet", _, minutes:
                hours = f"16:00-17:{minutes:02} Asia/Tokyo"  # where `START_TIME` is 17:00
                body = {"set": channel_url(PHONE_CHANNEL), "quiet_hours": hours}
                request = "POST", "/v1/alerts/channels", body
            case "add", _, channel:
                request = "POST", "/v1/alerts/channels", {"add": channel_url(channel)}
            case "filter", _, channel, name:
                label, address = f"http {channel}.invalid", channel_url(channel)
                address = address.replace("//", f"//:{round(self.loop.now)}@")
                body = {"set": label, "filter": FILTERS[name], "address": address}
                request = "POST", "/v1/alerts/channels", body
            case "remove", _, "disk_full":
                request = "POST", "/v1/alerts/rules", {"rule": "disk_full", "severity": "off"}
            case "remove", _, "shop" | "backup" as name:
                request = "DELETE", f"/v1/checks/{name}"
            case "remove", _, name if name in SHARED_CHANNELS:
                request = "POST", "/v1/alerts/channels", {"remove": channel_url(name)}
            case "remove", _, name:
                request = "DELETE", f"/v1/nodes/{name}"
        status, response = self.hosts[step[1]].request(*request)
        if status != 200:
            self.log(f"refused with {status}: {response['error']}")
        return status == 200

    def change_keys(self, kind):
        """Choose the keys that each agent reads at its next start or reload."""
        if kind == "replacement":
            self.keys, self._rotation_stage = [self.create_key()], 0
            return
        stages = ([*self.keys, self.create_key()], self.keys[::-1], self.keys[:1])
        self.keys = stages[self._rotation_stage]
        self._rotation_stage = (self._rotation_stage + 1) % len(stages)
