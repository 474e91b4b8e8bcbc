"""Tests that the highest response times in a check's history include every probe."""

import asyncio
from types import SimpleNamespace

import pytest

from priomon_monitor.checks.maxima import add_maxima
from priomon_monitor.history.routes import Period
from tests.support.programs import CHECKS


def test_machine_remembers_a_probe_that_is_too_ordinary_to_be_gossiped(cluster):
    cluster.features = (*CHECKS, "history")
    cluster.start("n0", history=None)
    site = cluster.add_check("shop", every="10s")
    for response_seconds, seconds in ((0.1, 60), (0.14, 30), (0.1, 30)):
        site.seconds = response_seconds
        cluster.wait(seconds)
        assert cluster.row("shop")["response_seconds"] == pytest.approx(0.1)
    path = "/v1/checks/shop/maxima?seconds=120&points=12"
    highs = [
        each for each in cluster["n0"].expect("GET", path)["maxima"]["high"] if each is not None
    ]
    assert (highs[0], max(highs), highs[-1]) == pytest.approx((100, 140, 100), rel=0.05)


def test_maxima_come_from_the_machines_that_answer_in_time(virtual_loop):
    answers = {"a": [140, None, 90], "b": [120, 300, 5000]}

    async def ask(machine, query):
        assert query.path == "/v1/checks/caf%C3%A9/maxima?seconds=30&until=1000.5&points=3"
        if machine == "hangs":
            await asyncio.sleep(3)
        return query.decode({"high": answers[machine]}) if machine in answers else query.explain("")

    series, period = {"high": [100, 100, None]}, Period(30, 1000.5, 3)
    machines = ["hangs", "b", "refuses", "a"]
    merging = add_maxima(series, None, SimpleNamespace(ask=ask), machines, "café", period)
    assert virtual_loop.run_until_complete(merging) == ["a", "b"]
    assert (series["high"], virtual_loop.now) == ([140, 300, None], pytest.approx(1))
