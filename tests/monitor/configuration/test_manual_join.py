"""A new key together with the first seeds neither discards a configuration nor spreads it."""

import pytest

from priomon_core.errors import SettingError
from tests.support.programs import Cluster

CHANGES = [
    ("/v1/alerts/rules", {"rule": "memory_full", "above": 91}),
    ("/v1/required", {"node": "n0", "name": "web"}),
    ("/v1/settings", {"watchdog": "https://watchdog.example/ping"}),
    ("/v1/configuration", {"configuration": {"metrics": {"cpu": {"bound": 7}}}}),
]


@pytest.fixture
def cluster():
    """n0 has run alone, and n1 runs with the key that n0 gets next."""
    with Cluster(seeds=None) as cluster:
        cluster.start("n0")
        cluster.keys = [cluster.create_key()]
        cluster.start("n1")
        cluster.wait(6)
        yield cluster


def export(host):
    return host.configuration.export(with_secrets=True)


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("restarts", [False, True])
def test_configuration_is_kept_by_refusing_the_two_steps_at_once(cluster, change, restarts):
    host, other, seeds = cluster["n0"], cluster["n1"], [str(cluster["n1"].address)]
    empty = export(other)
    host.expect("POST", *change)
    own = export(host)

    def apply(**settings):
        if not restarts:
            return host.reload(**settings)
        if host.is_running:
            host.stop()
        return cluster.start("n0", **settings)

    for _ in range(2):
        with pytest.raises(SettingError if restarts else AssertionError, match="change the key"):
            apply(seeds=seeds)
        cluster.wait(3)
    assert export(other) == empty != own
    apply(seeds=None)
    apply(seeds=seeds)
    cluster.wait(10)
    assert export(host) == export(other) == own


def test_machine_without_a_configuration_joins_in_one_step(cluster):
    cluster["n1"].expect("POST", *CHANGES[0])
    shared = export(cluster["n1"])
    cluster["n0"].reload(seeds=[str(cluster["n1"].address)])
    cluster.wait(10)
    assert export(cluster["n0"]) == shared


def test_removal_on_the_standalone_machine_deletes_nothing_in_the_cluster(cluster):
    setting = {"public_url": "https://monitor.example"}
    cluster["n1"].expect("POST", "/v1/settings", setting)
    shared = export(cluster["n1"])
    cluster.wait(5)
    for change in (setting, {"public_url": None}):
        cluster["n0"].expect("POST", "/v1/settings", change)
    cluster["n0"].reload(seeds=[str(cluster["n1"].address)])
    cluster.wait(10)
    assert export(cluster["n0"]) == export(cluster["n1"]) == shared
