"""Measure the CPU time that an agent needs to receive and forward one round of updates.

    PRIOMON_PURE=1 python -m benchmarks.agent.forwarding_cost

Agents run as plain Python. Sockets, encryption, the history and alerts are not included.
"""

from random import Random
from time import process_time

from benchmarks.tables import format_table
from priomon_core.config import SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN, Priority
from priomon_core.state.dense import NARROW_SLACK
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.replica import AgentReplica
from priomon_core.tree.links import Flow
from priomon_core.wire import Codec

SIZES = (500, 2000, 5000)
CHILD_LINKS = range(1, 8)
ROUNDS = 5
PUBLISHING_SHARE = 0.45  # of the machines in each round, as in scenarios/loss20-calm.yaml
CODEC = Codec("benchmark")


def publish(replica: AgentReplica, slot: int, level: int, now: int) -> None:
    """Store the next version of an origin, as if it had just arrived."""
    previous = replica.versions[slot]
    replica.latest.publish(slot, previous + 1, [(0, level)], now)
    replica.versions[slot] = previous + 1


def member_of_cluster(index: int, size: int) -> AgentReplica:
    """Return the replica of a machine that has the first update of all `size` machines."""
    about = format_description(BUILT_IN)
    members = [
        Identity(f"m{port}", 1, Address("10.0.0.1", port), about) for port in range(1, size + 1)
    ]
    replica = AgentReplica(members[index], BUILT_IN)
    for member in members:
        replica.introduce(member)
    for slot in range(size):
        publish(replica, slot, 0, 0)
    replica.survey()
    return replica


def measure(size: int) -> tuple[float, float]:
    """Return the CPU seconds per round for receiving, and for sending to all children."""
    sender, receiver = member_of_cluster(0, size), member_of_cluster(1, size)
    flow = Flow(sender, GossipSettings())
    children = flow.start_child_log()
    random = Random(1)
    others = [slot for slot in range(size) if slot != receiver.own]
    receiving = sending = 0.0
    for number in range(1, ROUNDS + 1):
        now = number * SECOND
        for slot in random.sample(others, round(PUBLISHING_SHARE * size)):
            children.log_published(slot, sender.versions[slot])
            publish(sender, slot, random.randrange(200), now)

        start = process_time()
        parts = flow.pending(children, Priority.LOW, now, False, slack=NARROW_SLACK)
        sent = [
            [CODEC.encode(push, sender, now) for push in flow.build_pushes(parts, link, 1)]
            for link in CHILD_LINKS
        ]
        flow.mark_sent(parts, children)
        children.acknowledge(flow.number)
        middle = process_time()
        for datagram in sent[0]:
            receiver.take(CODEC.decode(datagram, receiver), 1, now)
        receiving += process_time() - middle
        sending += middle - start
    assert list(receiver.versions) == list(sender.versions)
    return receiving / ROUNDS, sending / ROUNDS


if __name__ == "__main__":
    rows = []
    for size in SIZES:
        receiving, sending = measure(size)
        rows.append((f"{size:,}", f"{receiving:.1%}", f"{receiving + sending:.1%}"))
    print(format_table(("Machines", "A leaf of the tree", "A machine with seven children"), rows))
