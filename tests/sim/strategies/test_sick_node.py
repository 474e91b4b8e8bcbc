"""One sick node harms only itself, wherever it is in the tree."""

import pytest

import priomon_sim as sim
from priomon_sim.network.identities import node_identities
from tests.support import bare

NODES = 12
FAULTS = {
    "crashes": [{"kind": "crash", "at": 15}],
    "flaps": [{"kind": "partition", "at": at, "lasts": 4} for at in (15, 21)],
    "cannot receive": [{"kind": "partition", "at": 15, "direction": "in"}],
}
ROOT, *OTHERS = [identity.name for identity in node_identities(NODES)]  # sorted by key
CLUSTER = {
    "nodes": NODES,
    "start": "known",
    "detection": {"detector": "swim"},
    "network": {"latency": "20 ms"},
    "measure": {"every": "9.9 s", "spread_origins": 1},
    "quiet": True,
}
CASES = [
    *((ROOT, fault) for fault in FAULTS),
    *(pytest.param(node, fault, marks=pytest.mark.verify) for node in OTHERS for fault in FAULTS),
]


@pytest.mark.parametrize(("sick", "fault"), CASES)
def test_alarms_raised_7_s_after_a_fault_reach_all_healthy_nodes_within_5_s(sick, fault):
    views = []

    def raise_alarms(env, cluster):
        healthy = [node for node in cluster.nodes if node != sick]
        yield env.timeout(15 + 7)
        for node in healthy:
            cluster.set_value(node, "cpu", 100)
        yield env.timeout(5)
        views.extend(cluster.view(node, origin)["cpu"] for node in healthy for origin in healthy)

    bare.run(
        seed=int(sick.removeprefix("node")),
        duration="28 s",
        metrics={"cpu": {"alarm": 99}},
        faults=[each | {"nodes": sick} for each in FAULTS[fault]],
        processes=[raise_alarms],
        restarts=0,
        **CLUSTER,
    )
    assert views == [100] * (NODES - 1) ** 2


@pytest.mark.verify
def test_node_that_cannot_receive_does_not_delay_the_detection_of_a_crash():
    def time_detection(*faults):
        crash = {"kind": "crash", "at": 27, "nodes": OTHERS[0]}
        runs = [
            sim.run(seed=seed, duration="40 s", faults=[*faults, crash], **CLUSTER)
            for seed in (1, 2, 3)
        ]
        return sum(run.detection["seconds"]["t50"]["p50"] for run in runs)

    deaf = {"kind": "partition", "at": 15, "nodes": OTHERS[1], "direction": "in"}
    assert time_detection(deaf) <= 1.3 * time_detection()
