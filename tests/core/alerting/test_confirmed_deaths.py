"""A node holds roll calls until it has recorded a death, with pauses that grow."""

from priomon_core.alerting.confirmed_deaths import ConfirmedDeaths
from priomon_core.config import SECOND
from priomon_core.shared.store import StoreFullError
from tests.support.core_cluster import CoreCluster


def test_roll_calls_become_rarer_while_the_store_is_full(monkeypatch):
    def refuse(*_):
        raise StoreFullError("full")

    node, calls = CoreCluster(3).members["n0"].node, []
    monkeypatch.setattr(type(node.stores.incidents), "put", refuse)
    deaths = ConfirmedDeaths(node, lambda since, now: calls.append(now) or True)
    for second in range(1000):
        deaths.confirm({7: 0}, second * SECOND)
    assert 2 <= len(calls) <= 7
