"""Details that are fetched from another machine: how often, and what is said without them."""

import json

import pytest

from priomon_core.errors import PriomonError
from priomon_monitor.machine_queries import METERED_BYTES_PER_SECOND
from priomon_node.client.peers import REQUEST_BYTES, TLS_BYTES
from tests.support.programs import HEALTH, Cluster

PROCESS = {"kind": "process", "name": "till", "cpu_percent": 5.0, "memory_bytes": 1000}


class Viewing(Cluster):
    """The agent on `office` shows the processes of `shop`."""

    def __init__(self, metered="shop"):
        super().__init__(HEALTH)
        self.metered, self.failure, self.fetches = metered, None, 0
        self.answer = {"cpu": [PROCESS], "memory": [], "note": ""}

    def __enter__(self):
        super().__enter__()
        for name in ("office", "shop"):
            self.start(name, data="2GB/month" if name == self.metered else None)
        self.wait(15)
        self["office"].program.peer_client.get = self._get
        return self

    def _get(self, *_):
        self.fetches += 1
        if self.failure:
            raise self.failure
        return {"node": "shop", "busiest": self.answer}

    def look(self, after=0):
        self.wait(after)
        return self["office"].expect("GET", "/v1/busiest/shop")["busiest"]


@pytest.mark.parametrize(("metered", "processes"), [("shop", 1), ("shop", 10), ("office", 1)])
def test_answer_over_a_metered_line_is_kept_for_as_long_as_it_has_cost(metered, processes):
    with Viewing(metered) as cluster:
        cluster.answer["cpu"] *= processes
        seconds = (
            REQUEST_BYTES + TLS_BYTES + len(json.dumps(cluster.answer))
        ) / METERED_BYTES_PER_SECOND
        assert cluster.look() == cluster.answer
        kept = cluster.look(after=120)
        assert (kept["cpu"], kept["age_seconds"]) == (cluster.answer["cpu"], 120)
        assert kept["note"].startswith(f"Fetched 2 min ago, to spare the data budget of {metered}")
        cluster.look(after=seconds - 121)
        assert cluster.fetches == 1
        assert cluster.look(after=2) == cluster.answer


def test_machine_without_a_budget_is_asked_again_after_5_s():
    with Viewing(metered=None) as cluster:
        assert [cluster.look(after) for after in (0, 4, 2)] == [cluster.answer] * 3
        assert cluster.fetches == 2


def test_failure_on_a_metered_line_is_remembered_for_5_s():
    with Viewing() as cluster:
        cluster.failure = PriomonError("the line is busy")
        assert "the line is busy" in cluster.look()["note"]
        cluster.failure = None
        assert "the line is busy" in cluster.look(after=4)["note"]
        assert cluster.look(after=2) == cluster.answer


@pytest.mark.parametrize(
    ("fault", "cause"), [("isolate", "it cannot be reached"), ("stop", "its agent is not running")]
)
def test_kept_answer_gives_way_to_the_reason_why_the_machine_is_absent(fault, cause):
    with Viewing() as cluster:
        cluster.look()
        getattr(cluster, fault)("shop")
        cluster.until(lambda: not cluster["office"].evaluator.machines["shop"].is_live, 200)
        note = f"The current processes of shop are not available: {cause}."
        assert cluster.look(after=6) == {"cpu": [], "memory": [], "note": note}
