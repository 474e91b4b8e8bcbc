"""The harness for tests of several parts: the real program on simulated hosts, in virtual time.

    with Cluster(ALERTS) as cluster:
        cluster.start("n0", "n1", "n2")
        cluster.wait(15)
        cluster.crash("n2")
        cluster.wait(30)
        assert cluster.channel.titles == ["n2 is down"]

Each host runs `priomon_node.run.run` with its own settings file, key file and state directory.

cluster   the hosts, and what they share
host      starts, stops and calls one agent, and gives access to its parts
hardware  a host's memory, file systems and root service
sockets   UDP and HTTP in memory
channels  the receivers of notifications
internet  the targets of checks
edges     lists everything that is replaced in the program
"""

from tests.support.programs.channels import FakeChannel
from tests.support.programs.cluster import ALERTS, CHECKS, HEALTH, HEARTBEATS, START_TIME, Cluster
from tests.support.programs.host import Host

__all__ = [
    "ALERTS",
    "CHECKS",
    "HEALTH",
    "HEARTBEATS",
    "START_TIME",
    "Cluster",
    "FakeChannel",
    "Host",
]
