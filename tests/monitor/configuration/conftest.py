from pathlib import Path

import pytest

from priomon_monitor.configuration.file import ConfigurationFile
from priomon_node.network.keys import write_key
from tests.support.programs import Cluster


class ConfiguredCluster(Cluster):
    def call(self, method, path, body=None, token="admin", node="n0"):
        return self[node].request(method, path, body, token)

    def apply(self, document, **options):
        """Apply a document, and return the response, which must be a success."""
        return self["n0"].expect("POST", "/v1/configuration", {"configuration": document} | options)

    def export(self, node="n0"):
        """Return an agent's configuration with its secrets."""
        return self[node].configuration.export(with_secrets=True)


@pytest.fixture
def sample():
    """The file that uses every key of every section. All its secrets but tokens say "secret"."""
    return Path(__file__).with_name("everything.yaml")


@pytest.fixture
def everything(sample):
    return ConfigurationFile(sample, {}).document


@pytest.fixture
def cluster(monkeypatch, tmp_path):
    """Two agents in January 2027. Commands talk to n0, in a folder that has the file `key`."""
    monkeypatch.chdir(tmp_path)
    with ConfiguredCluster(notify=None) as cluster:
        cluster.start("n0", "n1")
        cluster.wait(12)
        cluster.direct_commands_to("n0")
        write_key(tmp_path / "key", cluster.keys[0])
        yield cluster
