"""The configuration and the open incidents that a released cluster stored survive an upgrade."""

import shutil
import time
import urllib.request
from contextlib import ExitStack

import pytest
import yaml

from priomon_monitor.health.inspection.readings_file import READINGS
from priomon_monitor.health.inspection.root_service import READINGS_PATH
from priomon_node.cli.saved_options import load_options
from priomon_node.settings.default_paths import AgentPaths
from tests.released.alerting import CHANNEL_HOST, OPEN_INCIDENTS, reported
from tests.released.make import facts
from tests.released.test_files import RELEASES, AgentClient, Here
from tests.support.ports import free_ports, reserve_port
from tests.support.waiting import until
from tests.support.webhook_server import WebhookServer, serving

pytestmark = pytest.mark.parametrize(
    "release", [each for each in RELEASES if (each / "alerting").exists()], ids=lambda f: f.name
)


def test_saved_options_and_the_root_services_counters_can_be_read(release):
    config = release / "alerting/config"
    assert load_options(AgentPaths(config, config))["tags"] == "role=db"
    assert READINGS.read((release / "alerting/root" / READINGS_PATH).read_bytes())


@pytest.mark.verify
@pytest.mark.essential
def test_cluster_keeps_its_configuration_and_resolves_its_open_incidents(release, tmp_path):
    saved = yaml.safe_load((release / "alerting/facts.yaml").read_text())
    shutil.copytree(release / "alerting", tmp_path, dirs_exist_ok=True)
    here, port = Here(release, tmp_path), free_ports(6)
    late = int(time.time()) - facts(release)["made"] - 60
    get = AgentClient(port + 1)
    with (
        reserve_port(saved["channel_port"]) as channel_port,
        serving(webhook := WebhookServer(CHANNEL_HOST, channel_port)),
        ExitStack() as agents,
    ):
        for index, name in enumerate(("db-1", "db-2", "web-1")):
            (tmp_path / name / "peers.json").unlink()  # it has the ports of the old agents
            agents.enter_context(here.agent(name, port + 2 * index, port, late=late))
        until(get.is_ready)
        alerting = get("/v1/alerts")
        shared_rules = {rule["rule"] for rule in alerting["rules"] if rule["shared"]}
        assert shared_rules == {"disk_full", "memory_full", "alarm", "not_measured"}
        assert len(alerting["channels"]) == 1
        assert [silence["reason"] for silence in alerting["silences"]] == ["move"]
        names = {"port", "shop", "backup", "report"}
        until(lambda: {check["name"] for check in get("/v1/checks")["checks"]} == names, 0.2)

        urllib.request.urlopen(f"http://{get.url}{saved['pings']['backup']}").close()
        ended = {("down", "web-1"), ("heartbeat_failed", "backup")}
        until(lambda: reported(webhook, "resolved") >= ended)
        assert "old-1" not in [node["name"] for node in get("/v1/nodes")["nodes"]]
    assert not reported(webhook) & OPEN_INCIDENTS
    assert {path for path, _, _ in webhook.requests} == {"/hook"}
