"""A released agent's configuration, export file and container history survive an upgrade."""

import shutil
import time
from contextlib import contextmanager

import pytest
import yaml

from tests.released.alerting import Cluster
from tests.released.configured import HOST, JOB_OUTPUT, container_history
from tests.released.make import facts
from tests.released.test_files import RELEASES, AgentClient, Here
from tests.support.ports import free_ports, reserve_port
from tests.support.waiting import until
from tests.support.webhook_server import WebhookServer, serving

pytestmark = [
    pytest.mark.verify,
    pytest.mark.essential,
    pytest.mark.parametrize(
        "release",
        [each for each in RELEASES if (each / "configured").exists()],
        ids=lambda f: f.name,
    ),
]


@contextmanager
def current_agent(release, place):
    """Run today's agent db-1 with the clock of the snapshot, and yield its `Cluster`."""
    port, late = free_ports(2), int(time.time()) - facts(release)["made"] - 60
    here = Here(release, place)
    with here.agent("db-1", port, port, late=late):
        until(AgentClient(port + 1).is_ready)
        yield Cluster(here, port)


def assert_exports(cluster, file):
    """Assert that the agent's export has each section of `file`."""
    expected = yaml.safe_load(file.read_text("utf-8"))
    exported = yaml.safe_load(cluster.run("export", "--secrets"))
    assert {section: exported.get(section) for section in expected} == expected


def test_state_is_kept_and_the_export_restores_it(release, tmp_path):
    export = release / "configured/export.yaml"
    saved = yaml.safe_load((release / "configured/answers.yaml").read_text())
    shutil.copytree(release / "configured", upgraded := tmp_path / "upgraded")
    (empty := tmp_path / "empty").mkdir()
    with reserve_port(saved["port"]) as port, serving(WebhookServer(HOST, port)):
        with current_agent(release, upgraded) as cluster:
            assert_exports(cluster, export)
            url = f"127.0.0.1:{cluster.port + 1}"
            assert container_history(url, saved["container"]) == saved["history"]
            assert JOB_OUTPUT in cluster.run("heartbeat", "show", "backup")
        with current_agent(release, empty) as cluster:
            cluster.run("apply", str(export))
            assert_exports(cluster, export)
