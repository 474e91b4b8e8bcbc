"""Lists everything that is replaced in the program, as (owner, name, substitute).

Only what connects an agent to the outside world belongs here.
"""

import os
import random
import secrets
import time
from concurrent.futures import Future
from random import Random
from types import SimpleNamespace

from priomon_core.state.identity import Address
from priomon_monitor.alerts.delivery import dispatcher
from priomon_monitor.checks import service as check_service
from priomon_monitor.health import wiring as health_wiring
from priomon_monitor.health.inspection import runner as inspection_runner
from priomon_monitor.history import service as history_service
from priomon_node import agent, measure, run
from priomon_node.client import http_client
from priomon_node.cluster.data_usage import DataUsage
from priomon_node.measure import samples, storage
from priomon_node.measure.system import Memory
from priomon_node.network import address, broadcast
from priomon_node.network.invitations import Invitations
from priomon_node.platform import signals
from priomon_node.runtime.concurrency import Worker
from priomon_node.web import server
from tests.support.programs.hardware import SteadyLoad
from tests.support.programs.host import current_host
from tests.support.programs.sockets import HttpConnection, UdpSocket
from tests.support.virtual_cluster import NEW_PORT


def list_replacements(cluster):
    replacements = [
        *_replace_clocks(cluster),
        *_replace_randomness(cluster),
        *_replace_process(),
        *_replace_hardware(),
        *_replace_network(cluster),
    ]
    # These classes bind the real clock and generator as default arguments.
    classes = [DataUsage, Invitations]
    if cluster.keys:
        from priomon_node.network.seal import Seal  # a test checks that this import is optional

        classes.append(Seal)
    substitutes = {getattr(owner, name): new for owner, name, new in replacements}
    for cls in classes:
        defaults = tuple(substitutes.get(value, value) for value in cls.__init__.__defaults__)
        replacements.append((cls.__init__, "__defaults__", defaults))
    return replacements


def _replace_clocks(cluster):
    loop = cluster.loop

    def wall_clock():
        host = current_host.get()
        return cluster.start_time + loop.now + (host.clock_error if host else 0.0)

    def boot_clock():
        host = current_host.get()
        return loop.now - (host.boot_time if host else 0.0)

    return [
        (time, "time", wall_clock),
        (time, "time_ns", lambda: round(wall_clock() * 1e9)),
        (time, "monotonic", boot_clock),
        (time, "clock_gettime_ns", lambda _clock: round(boot_clock() * 1e9)),
    ]


def _replace_randomness(cluster):
    # Nonces must be seeded too: the hash of a ciphertext decides the order of some exchanges.
    nonces = Random(1)
    return [
        (os, "urandom", nonces.randbytes),
        (secrets, "token_bytes", nonces.randbytes),
        (random, "random", nonces.random),
        (run, "SystemRandom", lambda: Random(cluster.random.random())),
        (broadcast, "SystemRandom", lambda: Random(cluster.random.random())),
    ]


def submit_inline(_worker, work):
    """Run the job of a worker thread at once, because virtual time would not wait for it."""
    future = Future()
    try:
        future.set_result(work())
    except Exception as error:
        future.set_exception(error)
    return future


def _replace_process():
    async def call_inline(_worker, work):
        return work()

    def install_handlers(on_stop, on_reload, _on_terminal_closed):
        current_host.get().signals = {"TERM": on_stop, "HUP": on_reload}

    return [
        (Worker, "submit", submit_inline),
        (Worker, "call", call_inline),
        (signals, "install_handlers", install_handlers),
        (run, "gc", SimpleNamespace(freeze=lambda: None, unfreeze=lambda: None)),
    ]


def _replace_hardware():
    def stat_filesystem(path):
        return current_host.get().hardware.stat_filesystem(path)

    return [
        (os, "fsync", lambda _descriptor: None),
        (measure, "IS_LINUX", True),
        (inspection_runner, "IS_LINUX", True),
        (storage, "stat_filesystem", stat_filesystem),
        (samples, "collector_classes", lambda: [SteadyLoad, Memory, storage.Storage]),
        (samples, "this_machine", lambda *_: current_host.get().collectors),
        (history_service, "read_boot_id", lambda: f"boot {current_host.get().boots}"),
        (health_wiring, "Host", lambda *_: current_host.get().hardware),
    ]


def _replace_network(cluster):
    def bind(own):
        return SimpleNamespace(getsockname=lambda: own, close=lambda: None)

    def send_from_new_port(data, target):
        cluster.deliver(data, Address(current_host.get().address.host, NEW_PORT), target)

    def connect(host, port, *_):
        return HttpConnection(cluster, current_host.get(), Address(host, port))

    async def serve(app, host, port, stop, on_listening, *_, **__):
        current_host.get().app = app
        on_listening(Address(host, port))
        await stop.wait()

    def run_probe(check, policy, fallback):
        machine = current_host.get().name
        return cluster.internet.probe(machine, check.target.host, check.timeout_seconds, policy)

    return [
        (address, "_list_interfaces", list),
        (address, "_route_source", lambda _target: current_host.get().address.host),
        (run, "bind", bind),
        (run, "UdpTransport", lambda _socket, protocol: UdpSocket(current_host.get(), protocol)),
        (agent, "send_from_new_port", send_from_new_port),
        (http_client, "HTTPConnection", connect),
        (http_client, "MemberConnection", connect),
        (server, "serve", serve),
        (dispatcher, "SubprocessTransport", lambda: cluster.transport),
        (check_service, "run_probe", run_probe),
    ]
