"""Pings an outside URL for as long as the cluster can evaluate and deliver alerts.

A cluster cannot report its own death, so the service behind the URL alerts when the pings stop. Any
healthy agent may ping. It then writes a lease, and the others wait until that has expired. The
agent that made the last ping goes first, unless it has a data budget. The others test their
connection when their turn comes, and go last if they cannot reach the server.
"""

from __future__ import annotations

from collections.abc import Iterator

from priomon_core.alerting.freshness import Standing
from priomon_core.cluster.live_nodes import last_turn_delay, live_keys, rank_of, turn_delay
from priomon_core.config import NEVER, SECOND
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.delivery.message import compose_message, make_test_part
from priomon_monitor.alerts.delivery.reachability import Reachability
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.shared_config import SharedConfig
from priomon_node.agent import Agent
from priomon_node.cluster.diagnosis import stuck_reason
from priomon_node.runtime.concurrency import sleep_until_tick
from priomon_node.settings.channels import Channel

INTERVAL_NS = 120 * SECOND
RETRY_NS = 30 * SECOND
MAX_STALL_NS = 30 * SECOND  # evaluation and delivery run once a second
IDLE_SECONDS = 5.0  # between two looks at the setting while it is empty
HEAD_START_NS = 4 * SECOND  # for the agent that made the last ping, whose lease expires last
LEASE_KEY = "watchdog"
TRYING, CONFIRMED = "trying", "confirmed"  # the texts of the lease
PING_FUNCTION = "priomon_monitor.alerts.delivery.providers.web:ping"


class Watchdog:
    """One agent's part in pinging the URL in the cluster-wide setting `watchdog`."""

    def __init__(
        self, agent: Agent, evaluator: AlertEvaluator, dispatcher: Dispatcher, shared: SharedConfig
    ) -> None:
        self._agent = agent
        self._evaluator = evaluator
        self._dispatcher = dispatcher
        self._shared = shared
        self._leases = agent.node.stores.leases
        self._turn_at = NEVER
        self._error = ""  # of this agent's last ping, unless another agent has succeeded since
        self._failed_at = 0
        self._was_last = False  # this agent has made the latest ping, and that has arrived

    async def run(self) -> None:
        """Ping whenever it is this agent's turn."""
        url, server = "", None
        while True:
            await sleep_until_tick(1.0 if url else IDLE_SECONDS)
            url = self._shared.settings.secret("watchdog")
            if not url:
                self._error = ""
                continue
            if server is None or server.channel.target != url:
                channel = Channel(PING_FUNCTION, url)
                server = Reachability(channel, self._dispatcher.transport, self._agent.now_ns)
            if self._is_own_turn(self._agent.now_ns()):
                await self._take_turn(server)

    def warnings(self) -> Iterator[str]:
        """Yield a warning if the last ping has failed."""
        if self._error:
            yield f"The watchdog cannot be pinged: {self._error}."

    def _is_own_turn(self, now: int) -> bool:
        lease = self._leases.get(LEASE_KEY, now)
        if lease is not None and lease.text == CONFIRMED:
            self._error = ""
            self._was_last = lease.writer == self._agent.replica.key
        if lease is not None or not self._can_alert(now):
            self._turn_at = NEVER
            return False
        node = self._agent.node
        is_first = self._was_last and not node.replica.has_budget(node.replica.key)
        rank, wait = (0, 0) if is_first else (rank_of(node), HEAD_START_NS)
        if self._error:  # the agents that have not failed go first, and the others in rotation
            count = len(live_keys(node))
            rank += count * (2 if now - self._failed_at > count * RETRY_NS else 8)
        self._turn_at = min(self._turn_at, now + wait + turn_delay(node, rank))
        return now >= self._turn_at

    def _can_alert(self, now: int) -> bool:
        evaluator, dispatcher = self._evaluator, self._dispatcher
        can_evaluate = (
            stuck_reason(self._agent) is None
            and evaluator.freshness.standing(now) is Standing.CURRENT
            and now - evaluator.succeeded_at < MAX_STALL_NS
        )
        if dispatcher.working_channels():
            return can_evaluate and now - dispatcher.polled_at < MAX_STALL_NS
        # A cluster may have no channels on purpose.
        has_lost_channels = (
            any(dispatcher.failures.subjects())
            or self._shared.entries.unreadable()
            or evaluator.has_lost_configuration()
        )
        return can_evaluate and not dispatcher.channels and not has_lost_channels

    async def _take_turn(self, server: Reachability) -> None:
        """Ping, or first test the connection. Without one, wait until all others had their turn."""
        wait = last_turn_delay(self._agent.node) if server.is_unproven(not self._was_last) else 0
        if self._agent.now_ns() >= self._turn_at + wait:
            await self._ping(server)
        elif server.start_test():
            await server.test()

    async def _ping(self, server: Reachability) -> None:
        agent, name = self._agent, self._agent.identity.name
        self._write_lease(TRYING, RETRY_NS)
        message = compose_message([make_test_part(name)], agent.cluster, name, "")
        try:
            await self._dispatcher.transport.send(server.channel, message, lambda: True)
        except ChannelError as error:
            self._error, self._failed_at = error.summary, agent.now_ns()
            self._was_last = False
            server.record(error.has_connected)
        else:
            server.record(True)
            self._write_lease(CONFIRMED, INTERVAL_NS)
        self._turn_at = NEVER

    def _write_lease(self, text: str, lifetime: int) -> None:
        self._leases.put({LEASE_KEY: text}, self._agent.now_ns(), lifetime)
        self._agent.flush()
