"""A virtual cluster whose agents hold every kind of configuration, with a client for commands."""

import json
import time
from types import SimpleNamespace

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_monitor.alerts.service import Alerting
from priomon_monitor.assembly import Monitor
from priomon_monitor.checks.service import CheckService
from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_monitor.renaming.machines import Renamer
from priomon_node.client.http_client import Client
from priomon_node.cluster.shared_state import SharedState
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.probes.guard import NetworkPolicy
from priomon_node.settings.rules import BUILT_IN_RULES
from priomon_node.state.directory import StateDirectory
from tests.support.alerting import FakeTransport
from tests.support.app_client import call_app
from tests.support.fake_agent import fake_app
from tests.support.virtual_cluster import VirtualCluster, call_each_second


class ConfiguredCluster(VirtualCluster):
    """Agents that neither probe nor notify. The tokens are "admin" and "reader"."""

    def __init__(self, loop):
        super().__init__(loop, DetectionSettings(), GossipSettings())
        self.keyring = Keyring((Key.generate(),))
        self.programs = {}
        self.logged = []
        self._tasks = {}

    def start(self, *names, **options):
        super().start(*names, **options)
        for name in names:
            program = self.programs[name] = self._create_program(self.agents[name])

            def update_members(agent=program.agent):
                agent.registry.update(agent.now_ns(), int(time.time()))

            polls = (program.alerts.poll, program.heartbeats.poll, program.renamer.poll)
            self._tasks[name] = self.loop.create_task(call_each_second(update_members, *polls))

    def _create_program(self, agent):
        def say(message, **fields):
            self.logged.append(" ".join(map(str, [message, *fields.values()])))

        log = SimpleNamespace(info=say, warning=say, report=say)
        program = SimpleNamespace(agent=agent, keyring=self.keyring, page_url=str)

        def keyring():
            return program.keyring

        alerting = Alerting(agent, BUILT_IN_RULES, (), log, keyring, str, transport=FakeTransport())
        program.alerts = alerts = alerting.evaluator
        program.shared, program.dispatcher = alerting.shared_config, alerting.dispatcher
        program.checks = CheckService(agent, alerts, keyring, NetworkPolicy())
        program.heartbeats = HeartbeatService(agent, keyring, alerts.freshness)
        program.state = StateDirectory(None, log)
        program.shared_state = SharedState(agent, program.state)
        owners = program.shared, program.checks.catalog, program.heartbeats
        program.shared_state.encrypted += [owner.entries for owner in owners]
        services = {"checks": program.checks, "heartbeats": program.heartbeats}
        program.configuration = Monitor(program, alerting=alerting, **services).configuration
        program.renamer = Renamer(agent, program.configuration, log=log, **services)
        return program

    def crash(self, name):
        super().crash(name)
        self._tasks.pop(name).cancel()
        del self.programs[name]

    def wait(self, seconds):
        super().wait(seconds)
        for task in self._tasks.values():
            assert not task.done(), task.exception()

    def call(self, method, path, body=None, token="admin", node="n0"):
        """Return the status and the JSON body of an agent's response."""
        tokens = Tokens()
        tokens.permissions = {"admin": Permission.COMMAND, "reader": Permission.READ}
        app = fake_app(self.programs[node], tokens)
        return self.loop.run_until_complete(call_app(app, method, path, body, token))

    def apply(self, document, **options):
        """Apply a document, and return the response, which must be a success."""
        status, response = self.call(
            "POST", "/v1/configuration", {"configuration": document} | options
        )
        assert status == 200, response
        return response

    def export(self, node="n0"):
        """Return an agent's configuration with its secrets."""
        return self.programs[node].configuration.export(with_secrets=True)


class ClusterClient(Client):
    """A client that calls the agent n0 of a `ConfiguredCluster` as an admin."""

    def __init__(self, cluster):
        super().__init__("http://n0")
        self._cluster = cluster

    def request(self, method, path, field, document=None, timeout=None, **_):
        status, response = self._cluster.call(method, path, document)
        if status != 200:
            raise self._error_from_response(path, status, json.dumps(response).encode())
        return response
