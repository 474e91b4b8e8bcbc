"""Calls the HTTP API of an agent in a `CheckingCluster`, in virtual time."""

from types import SimpleNamespace

from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_node.client.http_client import ClientError
from priomon_node.network.tokens import Permission, Tokens
from tests.support.alerting import KEYRING
from tests.support.app_client import call_app
from tests.support.fake_agent import fake_app


class InlineWorker:
    """A stand-in for `Worker` that needs no thread, and so works in virtual time."""

    async def call(self, work):
        return work()


class ChecksClient:
    """A stand-in for `Client`. The tokens are "admin" and "reader".

    `commits` counts how often the agent was asked to save its configuration.
    """

    def __init__(self, cluster, name="n0"):
        self.commits = 0
        self._cluster = cluster
        tokens = Tokens()
        tokens.permissions = {"admin": Permission.COMMAND, "reader": Permission.READ}
        self.heartbeats = HeartbeatService(
            cluster.agents[name], lambda: KEYRING, cluster.evaluators[name].freshness
        )
        program = SimpleNamespace(
            agent=cluster.agents[name],
            heartbeats=self.heartbeats,
            alerts=cluster.evaluators[name],
            checks=cluster.services[name],
            shared_state=SimpleNamespace(commit=self._commit, counters=dict),
        )
        self._app = fake_app(program, tokens)

    async def _commit(self):
        self.commits += 1

    def call(self, method, path, body=None, token="admin"):
        """Return the status and the parsed JSON body of the response."""
        if method == "POST" and body is None:
            body = {}
        return self._cluster.loop.run_until_complete(call_app(self._app, method, path, body, token))

    def request(self, method, path, _field, body=None, _timeout=None):
        status, response = self.call(method, path, body)
        if status != 200:
            raise ClientError(response["error"])
        return response

    def close(self):
        pass
