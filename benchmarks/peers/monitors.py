"""Configures each tool for the same work, and reads what it displays."""

import base64
import json
import os
import random
import re
import subprocess
import time
import uuid
from abc import ABC, abstractmethod
from configparser import ConfigParser
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode
from xml.etree import ElementTree

import msgpack
import yaml

from benchmarks.peers.testbed import Machine, Testbed
from benchmarks.peers.workload import MEMORY_KB
from priomon_node.network.keys import Key, write_key
from priomon_node.network.tokens import Permission, derive_token

MEMORY_ALARM_PERCENT = 80


class Reading(NamedTuple):
    """A machine's usage in percent, and the CPU value's age in seconds according to the tool."""

    cpu: float
    memory: float
    age: float


class Monitor(ABC):
    """A monitoring tool. Its queries raise `OSError` while it does not answer."""

    name: str
    program: str
    version_option = "--version"
    has_server = False  # whether only the first machine sees the others
    period_seconds = 1  # between two samples, of the metric that is sampled least often

    def version(self) -> str:
        command = [self.program, self.version_option]
        output = subprocess.check_output(command, stderr=subprocess.STDOUT, text=True)
        return re.findall(r"\d+\.\d+\.\d+", output)[0]

    @abstractmethod
    def start(self, testbed: Testbed) -> None:
        """Start the tool on all machines."""

    @abstractmethod
    def list_alive(self, observer: Machine) -> set[str]:
        """Return the names of the machines that `observer` considers alive."""

    @abstractmethod
    def read(self, observer: Machine, name: str) -> Reading | None:
        """Return the values that `observer` displays for a machine, if any."""

    def is_throttled(self, machine: Machine) -> bool:
        """Return whether a machine's agent limits its rate, as it may on an overloaded host."""
        return False


def get_json(machine: Machine, port: int, path: str, token: str = "", **query: object) -> Any:
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.sock = machine.connect(port)
        connection.request("GET", f"{path}?{urlencode(query)}", headers=headers)
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(f"{machine.name} answered {path} with status {response.status}")
        return json.load(response)


def to_memory_percent(free_kb: float) -> float:
    """Return the share of a machine's memory that is in use."""
    return 100 * (1 - free_kb / MEMORY_KB)


class PrioMon(Monitor):
    """The whole agent with encryption, the four built-in metrics, and an alarm on memory."""

    name, program = "PrioMon", "priomon"

    def start(self, testbed: Testbed) -> None:
        seed = testbed.machines[0]
        key = seed.folder / "cluster.key"
        secret = Key.generate()
        write_key(key, secret)
        self._password = derive_token(secret, Permission.READ)
        config = seed.folder / "agent.yaml"
        metrics = {"memory": {"alarm": MEMORY_ALARM_PERCENT}}
        config.write_text(yaml.safe_dump({"period": self.period_seconds, "metrics": metrics}))
        for machine in testbed.machines:
            machine.start(
                *(self.program, "run", f"--bind={machine.address}:7946", f"--key-file={key}"),
                *(f"--seeds={seed.address}", "--scope=machine", f"--config={config}"),
                *("--disable=load,swap,disk,temperature,battery", "--disable-health=all"),
            )

    def list_alive(self, observer: Machine) -> set[str]:
        nodes = get_json(observer, 7947, "/v1/nodes", self._password)["nodes"]
        return {node["name"] for node in nodes if node["state"] != "dead"}

    def read(self, observer: Machine, name: str) -> Reading | None:
        (node,) = get_json(observer, 7947, f"/v1/nodes/{name}", self._password)["nodes"]
        cpu, memory = (node["metrics"].get(metric) or {} for metric in ("cpu", "memory"))
        if cpu.get("value") is None or memory.get("value") is None:
            return None
        return Reading(cpu["value"], memory["value"], cpu["age_seconds"])

    def is_throttled(self, machine: Machine) -> bool:
        lines = get_json(machine, 7947, "/v1/status", self._password)["slow_lines"]
        return any(line["node"] == machine.name for line in lines)


class SlowPrioMon(PrioMon):
    """The same agent with a long gossip period, for which alarms do not wait."""

    name, period_seconds = "PrioMon, 10 s", 10


class Serf(Monitor):
    """An agent with encryption. It has no collectors, so this process sets its tags."""

    name, program = "Serf", "serf"

    def start(self, testbed: Testbed) -> None:
        key = base64.b64encode(os.urandom(32)).decode()
        for machine in testbed.machines:
            machine.start(
                *(self.program, "agent", f"-bind={machine.address}", f"-encrypt={key}"),
                *(f"-retry-join={testbed.machines[0].address}", "-retry-interval=1s"),
                "-log-level=warn",
            )
            testbed.repeat(partial(self._publish, machine), 1, delay=random.random())

    def list_alive(self, observer: Machine) -> set[str]:
        return {member["Name"] for member in self._find_members(observer, Status="alive")}

    def read(self, observer: Machine, name: str) -> Reading | None:
        for member in self._find_members(observer, Name=name):
            if tag := member["Tags"].get("m"):
                cpu, memory, sampled = map(float, tag.split())
                return Reading(cpu, memory, time.monotonic() - sampled)
        return None

    def _publish(self, machine: Machine) -> None:
        workload = machine.workload
        tag = f"{workload.true_cpu():.0f} {workload.memory:.0f} {time.monotonic():.2f}"
        # The reply comes only after the broadcast, so waiting for it could delay the next sample.
        with suppress(ConnectionError):  # the agent is starting, or was killed
            self._call(machine, "tags", {"Tags": {"m": tag}}, replies=1)

    def _find_members(self, observer: Machine, **patterns: str) -> list[dict[str, Any]]:
        return self._call(observer, "members-filtered", patterns, replies=3)["Members"] or []

    def _call(self, machine: Machine, command: str, body: object, replies: int) -> Any:
        """Send an RPC, and return the last reply: the handshake's, a header, or a body."""
        handshake = [{"Command": "handshake", "Seq": 0}, {"Version": 1}]
        request = [*handshake, {"Command": command, "Seq": 1}, body]
        with machine.connect(7373) as connection, connection.makefile("rb", 0) as stream:
            connection.sendall(b"".join(map(msgpack.packb, request)))
            for count, reply in enumerate(msgpack.Unpacker(stream, unicode_errors="replace"), 1):
                if count == replies:
                    return reply
        raise ConnectionError(f"serf on {machine.name} closed the connection")


class Gmond(Monitor):
    """Ganglia's agent with multicast, and with PrioMon's error bounds and refresh intervals."""

    name, program = "Ganglia", "gmond"
    period_seconds = 5  # gmond caches /proc/meminfo for this long, whatever its settings
    DOWN_AFTER_HEARTBEATS = 4  # as in Ganglia's web front end
    METRICS = (
        ("cpu_user", 5, 60),
        ("mem_free", MEMORY_KB // 50, 60),
        ("bytes_in", 10_000, 60),
        ("part_max_used", 1, 300),
    )

    def start(self, testbed: Testbed) -> None:
        packaged = Path("/etc/ganglia/gmond.conf").read_text()
        channels, heartbeat, *_ = re.split(r"(?m)^(?=collection_group)", packaged)
        groups = "".join(
            f"collection_group {{ collect_every = 1 time_threshold = {refresh}\n"
            f'  metric {{ name = "{metric}" value_threshold = {bound} }} }}\n'
            for metric, bound, refresh in self.METRICS
        )
        for machine in testbed.machines:
            (machine.folder / "gmond.conf").write_text(channels + heartbeat + groups)
            machine.start(self.program, "--foreground", "--conf=gmond.conf")

    def list_alive(self, observer: Machine) -> set[str]:
        hosts = (host.attrib for host in self._dump(observer).iter("HOST"))
        limit = self.DOWN_AFTER_HEARTBEATS
        return {host["NAME"] for host in hosts if int(host["TN"]) <= limit * int(host["TMAX"])}

    def read(self, observer: Machine, name: str) -> Reading | None:
        elements = self._dump(observer).iterfind(f".//HOST[@NAME='{name}']/METRIC")
        metrics = {element.attrib["NAME"]: element.attrib for element in elements}
        cpu, free = metrics.get("cpu_user"), metrics.get("mem_free")
        if cpu is None or free is None:
            return None
        return Reading(float(cpu["VAL"]), to_memory_percent(float(free["VAL"])), int(cpu["TN"]))

    def _dump(self, observer: Machine) -> ElementTree.Element:
        with observer.connect(8649) as connection, connection.makefile("rb") as stream:
            return ElementTree.parse(stream).getroot()


class Netdata(Monitor):
    """Children without a database, which stream four charts to a parent."""

    name, program, version_option, has_server = "Netdata", "netdata", "-v", True
    UNUSED_PLUGINS = ("cgroups", "idlejitter", "netdata monitoring", "statsd", "tc", "timex")
    UNUSED_SOURCES = """
        /proc/diskstats /proc/interrupts /proc/loadavg /proc/mdstat /proc/net/netstat
        /proc/net/sockstat /proc/net/sockstat6 /proc/net/softnet_stat /proc/net/stat/conntrack
        /proc/pressure /proc/softirqs /proc/sys/kernel/random/entropy_avail /proc/uptime
        /proc/vmstat /sys/block/zram /sys/class/power_supply /sys/devices/system/node
        /sys/fs/btrfs /sys/kernel/mm/ksm ipc
    """

    def start(self, testbed: Testbed) -> None:
        parent, *children = testbed.machines
        key = str(uuid.uuid4())
        self._start_agent(parent, {key: {"enabled": "yes"}}, "ram", "static-threaded")
        stream = {
            "enabled": "yes",
            "destination": parent.address,
            "api key": key,
            "send charts matching": "system.cpu system.ram net.eth0 disk_space._",
        }
        for child in children:
            self._start_agent(child, {"stream": stream}, "none", "none")

    def list_alive(self, observer: Machine) -> set[str]:
        hosts = get_json(observer, 19999, "/api/v1/info")["mirrored_hosts_status"]
        return {host["hostname"] for host in hosts if host["reachable"]}

    def read(self, observer: Machine, name: str) -> Reading | None:
        # Unlike /data, this route has the newest sample as soon as it is stored.
        charts = get_json(observer, 19999, f"/host/{name}/api/v1/allmetrics", format="json")
        cpu, free_mb = (
            charts.get(chart, {}).get("dimensions", {}).get(dimension, {}).get("value")
            for chart, dimension in (("system.cpu", "user"), ("system.ram", "free"))
        )
        if cpu is None or free_mb is None:
            return None
        age = time.time() - charts["system.cpu"]["last_updated"]
        return Reading(cpu, to_memory_percent(free_mb * 1024), age)

    def _start_agent(self, machine: Machine, stream: dict[str, Any], db: str, web: str) -> None:
        # Without its plug-in folder, Netdata runs no scripts for telemetry or cloud detection.
        folders = ("cache", "config", "home", "lib", "log", "plugins")
        settings = {
            # By default, Netdata lowers its own priority, which would hurt it on a shared host.
            "global": {"run as user": "root", "process scheduling policy": "keep"},
            "directories": dict.fromkeys(folders, machine.folder),
            "logs": {"error": machine.folder / "output", "access": "none"},
            "db": {"mode": db, "update every": 1},
            "web": {"mode": web},
            "plugins": dict.fromkeys(self.UNUSED_PLUGINS, "no"),
            "plugin:proc": dict.fromkeys(self.UNUSED_SOURCES.split(), "no"),
            "health": {"enabled": "no"},
            "ml": {"enabled": "no"},
        }
        for name, sections in (("netdata.conf", settings), ("stream.conf", stream)):
            parser = ConfigParser()
            parser.read_dict(sections)
            with (machine.folder / name).open("w") as file:
                parser.write(file)
        script = machine.folder / "system-info.sh"  # a child crashes without these facts
        facts = "HOST_OS_NAME HOST_OS_ID HOST_OS_VERSION SYSTEM_KERNEL_NAME SYSTEM_KERNEL_VERSION"
        script.write_text(f"#!/bin/sh\nprintf 'NETDATA_%s=unknown\\n' {facts}\n")
        script.chmod(0o755)
        (machine.folder / ".opt-out-from-anonymous-statistics").touch()
        machine.start(self.program, "-D", "-c", str(machine.folder / "netdata.conf"))


class Prometheus(Monitor):
    """A server that scrapes four collectors of each machine's node_exporter."""

    name, program, has_server = "Prometheus", "prometheus", True
    COLLECTORS = ("cpu", "filesystem", "meminfo", "netdev")

    def start(self, testbed: Testbed) -> None:
        for machine in testbed.machines:
            machine.start(
                "prometheus-node-exporter",
                *("--collector.disable-defaults", "--web.disable-exporter-metrics"),
                *(f"--collector.{name}" for name in self.COLLECTORS),
            )
        targets = [
            {"targets": [f"{machine.address}:9100"], "labels": {"instance": machine.name}}
            for machine in testbed.machines
        ]
        job = {"job_name": "machines", "scrape_interval": "1s", "static_configs": targets}
        server = testbed.machines[0]
        (server.folder / "scrape.yml").write_text(yaml.safe_dump({"scrape_configs": [job]}))
        server.start(self.program, "--config.file=scrape.yml", "--storage.tsdb.path=data")

    def list_alive(self, observer: Machine) -> set[str]:
        return set(self._query(observer, "up == 1"))

    def read(self, observer: Machine, name: str) -> Reading | None:
        series = f'node_cpu_seconds_total{{instance="{name}", mode="user"}}'
        cpu = self._query(observer, f"100 * irate({series}[1m])")
        age = self._query(observer, f"time() - timestamp({series})")
        free_kb = self._query(observer, f'node_memory_MemFree_bytes{{instance="{name}"}} / 1024')
        if not (cpu and age and free_kb):
            return None
        return Reading(cpu[name], to_memory_percent(free_kb[name]), age[name])

    def _query(self, server: Machine, expression: str) -> dict[str, float]:
        samples = get_json(server, 9090, "/api/v1/query", query=expression)["data"]["result"]
        return {sample["metric"]["instance"]: float(sample["value"][1]) for sample in samples}


MONITORS = {
    "priomon": PrioMon(),
    "priomon-10s": SlowPrioMon(),
    "serf": Serf(),
    "ganglia": Gmond(),
    "netdata": Netdata(),
    "prometheus": Prometheus(),
}
