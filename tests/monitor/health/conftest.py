"""Fixtures for the tests of facts, health and the busiest processes."""

import pytest

from priomon_node.cluster.views import describe_nodes
from tests.monitor.alerts.site import Site
from tests.node.measure.conftest import machine as machine
from tests.support.programs import HEALTH


class InspectedSite(Site):
    def __init__(self):
        super().__init__(HEALTH)
        self._messages_read = 0

    def report(self, name, *items):
        self[name].hardware.report(*items)

    def node(self, name, seen_by="n0"):
        """Return a machine's entry in /v1/nodes."""
        (node,) = describe_nodes(self.agents[seen_by], name)
        return node

    def wait_for_message(self, seconds=120):
        """Return the first notification that this method has not returned yet."""
        messages = self.channel.messages
        for _ in range(seconds):
            if len(messages) > self._messages_read:
                self._messages_read += 1
                return messages[self._messages_read - 1]
            self.wait(1)
        raise AssertionError(f"no notification within {seconds} s, after {self.titles}")


@pytest.fixture
def site():
    """Yield a cluster in which no agent has started yet."""
    with InspectedSite() as site:
        yield site
