"""Tests that a cluster finds itself again when all of its machines get new addresses."""

import pytest

from priomon_core.state.identity import Address
from tests.support.programs import ALERTS, Cluster

NAMES = ("n1", "n2", "n3", "n4")


@pytest.mark.verify
@pytest.mark.parametrize("has_restarted", [True, False])
def test_machines_reunite_before_anything_is_sent(has_restarted):
    with Cluster(ALERTS) as cluster:
        cluster.start(*NAMES)
        cluster.wait(35)
        if has_restarted:
            cluster.crash(*NAMES)
        for number, name in enumerate(NAMES, start=1):
            host, address = cluster[name], Address(f"10.0.9.{number}", 7946)
            if has_restarted:
                cluster.start(name, address=address.host)
            else:
                cluster.endpoints[address] = cluster.endpoints.pop(host.address)
                host.address = address
                host.call(host.agent.set_address, address)
        cluster.wait(40)
        assert all(agent.detection.membership.live_count == 4 for agent in cluster.agents.values())
        assert cluster.channel.titles == []
