"""An installed agent splits everything that it sends by purpose, and shows the parts."""

import re
from collections import defaultdict

import pytest

from priomon_core.state.messages import DETOUR_BYTES
from priomon_node.network.nat import FROM_RELAY, TO_RELAY
from tests.support.agent_server import run
from tests.support.programs import ALERTS, Cluster
from tests.support.wire_recount import BY_KIND, WireRecount

NAMES = ("n0", "n1", "n2", "n3")
GOSSIP_KINDS = {*BY_KIND, 0x42, 0x50, 0x52, 0x60}
MAX_SECONDS = 300  # agents relay only once a random choice has paired the two behind the firewall


@pytest.fixture(scope="module")
def cluster():
    """Return a lossy cluster with a firewall between two agents, and recount its datagrams."""
    with Cluster(ALERTS, has_key=False, insecure=True) as cluster:
        cluster.recounts, deliver = defaultdict(WireRecount), cluster.deliver

        def recount(data, source, target):
            size, own = len(data) + 28, cluster.recounts[source]
            if data[:1] == FROM_RELAY:
                own.bytes["relaying"] += size
            elif data[:1] == TO_RELAY:
                own.add(data[1:DETOUR_BYTES], cluster.loop.now, data[DETOUR_BYTES:], size)
            elif data[0] & ~0x08 in GOSSIP_KINDS:
                own.add(target, cluster.loop.now, data, size)
            else:
                own.bytes["finding paths"] += size
            deliver(data, source, target)

        cluster.deliver = recount
        cluster.loss = lambda source, target: 0.2
        cluster.latency = lambda source, target: cluster.random.uniform(0.01, 0.03)
        cluster.cut = lambda *ends: {end.host for end in ends} == {"10.0.0.3", "10.0.0.4"}
        cluster.start(*NAMES)
        for step in range(MAX_SECONDS):
            if step >= 30 and any(each.bytes.get("relaying") for each in cluster.recounts.values()):
                break
            cluster[NAMES[step % 4]].hardware.set_memory(10 + 15 * (step % 5))
            cluster.wait(1)
        yield cluster


def read_parts(host):
    parts = host.expect("GET", "/v1/status")["traffic_by_purpose"]
    return {purpose: part["bytes"] for purpose, part in parts.items()}


@pytest.mark.essential
def test_each_part_equals_a_recount_of_the_datagrams(cluster):
    seen = set()
    for name, agent in cluster.agents.items():
        parts = read_parts(cluster[name])
        cluster.recounts[agent.identity.address].check(parts)
        seen |= {*parts}
    assert {"shared state", "resends", "relaying", "failure detection"} <= seen


def test_status_and_metrics_show_the_same_parts(cluster):
    parts = read_parts(cluster["n0"])
    _, text = cluster["n0"].request("GET", "/metrics", parse=bytes.decode)
    series = re.findall(r'^priomon_agent_traffic_bytes_total\{purpose="(.*)"\} (\d+)$', text, re.M)
    assert {purpose: int(size) for purpose, size in series if int(size)} == parts
    assert ("queries", "0") in series  # so that rate() sees the first increase

    cluster.direct_commands_to("n0")
    rows = re.findall(r"^sent for (.*?)  +.* \(([\d.]+)% of all", run("status").stdout, re.M)
    shares = {purpose: 100 * size / sum(parts.values()) for purpose, size in parts.items()}
    assert {purpose: float(share) for purpose, share in rows} == pytest.approx(shares, abs=0.06)
