"""Tests that real agents keep the cluster's configuration through new keys, joins and damage."""

import json

import pytest

from priomon_node.network.keys import Key
from tests.support.agent_process import Running
from tests.support.agent_server import run
from tests.support.waiting import until
from tests.support.webhook_server import WebhookServer, serving

pytestmark = pytest.mark.verify
OLD, NEW = Key(b"o" * 32), Key(b"n" * 32)


class Machine:
    """A machine with its own key file, settings file and state directory."""

    def __init__(self, folder, hook):
        self.hook = hook
        folder.mkdir()
        self.folder, self.state, self.agent = folder, folder / "state", None

    def configure(self, key, seed=None):
        (self.folder / "key").touch(0o600)
        (self.folder / "key").write_text(key.text)
        seeds = "" if seed is None else f"seeds: {seed.agent.address}\n"
        (self.folder / "agent.yaml").write_text(f"history: off\n{seeds}")

    def start(self):
        options = ["--key-file", self.folder / "key", "--config", self.folder / "agent.yaml"]
        options += ["--state-dir", self.state, "--period", "0.2"]
        self.agent = Running(self.folder, self.folder.name, *map(str, options))

    def run(self, *words):
        url = f"http://127.0.0.1:{self.agent.http}"
        return run(*words, "--url", url, "--key-file", str(self.folder / "key"))

    def add_configuration(self, threshold):
        assert self.run("alerts", "notify", f"http://{self.hook}/{threshold}").exit_code == 0
        assert self.run("alerts", "rule", "memory_full", "--above", str(threshold)).exit_code == 0

    def configuration(self):
        alerts = self.agent.get("/v1/alerts")
        thresholds = [rule["above"] for rule in alerts["rules"] if rule["shared"]]
        return len(alerts["channels"]), thresholds, len(alerts["silences"])


@pytest.fixture
def machines(tmp_path):
    hook = WebhookServer()
    with serving(hook):
        pair = [Machine(tmp_path / name, hook.address) for name in ("first", "second")]
        yield pair
        for machine in pair:
            if machine.agent is not None:
                machine.agent.process.kill()
                machine.agent.process.wait()


def test_configuration_survives_a_new_key_and_damaged_files_and_reaches_a_newcomer(machines):
    first, newcomer = machines
    first.configure(OLD)
    first.start()
    first.add_configuration(99)
    first.agent.process.kill()
    first.agent.process.wait()
    for name in ("store-config.json", "data-keys.json"):
        (first.state / name).write_bytes((first.state / name).read_bytes()[:-10])
    first.configure(NEW)
    first.start()
    assert first.configuration() == (1, [99], 0)

    findings = json.loads(first.run("doctor", "--json").stdout)
    failures = " ".join(finding["text"] for finding in findings if finding["fine"] is False)
    assert "store-config.json was damaged" in failures and "data-keys.json was damaged" in failures
    assert 'priomon_agent_unreadable{kind="files"} 2' in first.agent.get_text("/metrics")

    newcomer.configure(NEW, first)
    newcomer.start()
    until(lambda: newcomer.configuration() == (1, [99], 0))


def test_entries_without_a_key_are_reported_and_can_be_discarded(machines):
    machine, _ = machines
    machine.configure(OLD)
    machine.start()
    machine.add_configuration(99)
    machine.agent.end()
    for file in machine.state.glob("data-keys.json*"):
        file.unlink()
    machine.configure(NEW)
    machine.start()
    assert "cannot read 2 of the cluster's channels and rules" in machine.run("doctor").stdout
    assert 'priomon_agent_unreadable{kind="entries"} 2' in machine.agent.get_text("/metrics")
    discarded = machine.run("doctor", "--discard-unreadable")
    assert discarded.stderr == "Unreadable entries removed: 2\n"
    assert "cannot read" not in discarded.stdout
