"""Tests that the root file system has a history and a forecast beside a fuller disk."""

import asyncio
from types import SimpleNamespace

import pytest

from priomon_core.shared.filesystems import FileSystem
from priomon_monitor.alerts.evaluation.forecasts import Forecasts
from priomon_node.settings.rules import BUILT_IN_RULES
from tests.support.programs import Cluster

NOW = 1_800_000_000


def test_history_follows_the_root_while_another_disk_is_fuller():
    with Cluster(("history",), history="10 MB") as cluster:
        cluster["nas"].hardware.set_disks({"/": 20, "/srv": 80})
        cluster.start("nas")
        cluster.wait(15)
        cluster["nas"].hardware.set_disks({"/": 70, "/srv": 80})
        cluster.wait(15)
        metrics = cluster["nas"].expect("GET", "/v1/history/nas?seconds=28&points=28")["metrics"]
        [node] = cluster["nas"].expect("GET", "/v1/nodes")["nodes"]
    ends = {name: (each["mean"][0], each["mean"][-1]) for name, each in metrics.items()}
    assert (ends["storage_rootfs"], ends["storage_srv"], ends["storage"]) == (
        (20, 70),
        (80, 80),
        (80, 80),
    )
    assert [each["metric"] for each in node["filesystems"]] == ["storage_rootfs", "storage_srv"]


@pytest.mark.parametrize(
    ("other_percent", "own_minutes", "has_trend"), [(95, 60, True), (10, 1, True), (95, 1, False)]
)
def test_forecast_of_a_new_series_borrows_storage_only_for_the_fullest_disk(
    other_percent, own_minutes, has_trend
):
    async def read(_, metric, since, until):
        minutes = {"storage": 60, "storage_rootfs": own_minutes}[metric]
        rising = [(NOW - 60 * ago, 80 - ago / 2) for ago in range(minutes, 0, -1)]
        return [(at, value) for at, value in rising if since <= at < until]

    disks = (
        FileSystem("/", 9, 7, 80, metric="storage_rootfs"),
        FileSystem("/b", 9, 1, other_percent),
    )
    readings = {"storage_rootfs": SimpleNamespace(level=800)}
    machine = SimpleNamespace(name="nas", labels=("nas",), filesystems=disks, readings=readings)
    rules = {rule.name: [rule] for rule in BUILT_IN_RULES}
    forecasts = Forecasts(read)
    asyncio.run(forecasts.refresh(rules, [machine], NOW))
    assert ("disk_filling:filesystem:/ nas" in forecasts.trends) == has_trend
