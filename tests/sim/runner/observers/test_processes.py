"""What a SimPy process can read and change, with and without replicas."""

import math

import pytest

import priomon_sim as sim
from priomon_core.errors import SettingError
from tests.support import bare


class Lean(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        pass


def run(process, strategy="scuttlebutt", **settings):
    workload = {"kind": "synthetic", "cpu": {"model": "constant", "value": 5}}
    return bare.run(
        **{"nodes": 3, "duration": "6 s", "quiet": True, "workload": workload, **settings},
        gossip={"strategy": strategy},
        processes=[process],
    )


@pytest.mark.parametrize("strategy", ["scuttlebutt", Lean])
def test_process_sets_and_restores_a_value_and_records_measures(strategy):
    def control(env, cluster):
        assert sorted(cluster.nodes) == ["node0", "node1", "node2"]
        for value in (80, 90, None):
            cluster.set_value("node1", "cpu", value)
            yield env.timeout(1.6)
            cluster.record_value(
                "cpu", cluster.measured("node1")["cpu"] - cluster.measured("node2")["cpu"]
            )
            cluster.count_event("steps")
        for _ in range(2):  # the second call changes nothing
            cluster.crash(0)
        yield env.timeout(math.inf)

    result = run(control, strategy)
    measures = result.custom_measures
    assert [measures["cpu"][key] for key in ("min", "max", "total")] == [0, 85, 75 + 85]
    assert (measures["steps"]["total"], result.faults) == (3, 1)


@pytest.mark.parametrize(
    ("act", "message"),
    [
        (lambda env, cluster: env.step(), "must not call env.run"),
        (lambda env, cluster: cluster.partition([]), "nodes on both sides"),
        (lambda env, cluster: cluster.partition([0, 1, 2]), "nodes on both sides"),
        (lambda env, cluster: cluster.degrade(0, loss="much"), "degrade: loss: "),
        (lambda env, cluster: cluster.set_value(0, "cpus", 1), "metric 'cpus'"),
        (lambda env, cluster: cluster.restart(2), "the scenario's faults stop or pause node2"),
        (lambda env, cluster: cluster.view(0, 1), "needs replicas"),
    ],
)
def test_misuse_of_the_cluster_is_explained(act, message):
    def process(env, cluster):
        yield env.timeout(0)
        act(env, cluster)

    with pytest.raises(SettingError, match=message):
        run(process, Lean, faults=[{"kind": "crash", "at": "1 s", "nodes": "node2"}])


@pytest.mark.parametrize("process", [7, lambda env, cluster: None])
def test_process_must_be_a_generator_function(process):
    with pytest.raises(SettingError, match="that yields SimPy events"):
        run(process, Lean)
