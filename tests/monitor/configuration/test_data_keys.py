"""Tests that secret entries survive every way of changing the key, without being rewritten."""

from random import Random

import pytest

from priomon_node.cluster.data_keys import DATA_KEYS_FILE, WRAPPED_PREFIX, DataKeys, SavedKeys
from priomon_node.cluster.encrypted_table import EncryptedTable
from priomon_node.cluster.shared_state import SharedState
from priomon_node.network.keys import Key, Keyring
from priomon_node.state.directory import StateDirectory
from tests.monitor.alerts.site import NAMES, channels_in_use
from tests.support.fake_agent import FakeAgent
from tests.support.logs import quiet_log
from tests.support.programs import ALERTS, Cluster

OLD, NEW = Key(b"o" * 32), Key(b"n" * 32)


class Machine:
    """An agent with a table of checks. Only its store and its data keys survive a restart."""

    def __init__(self, *keys):
        self.agent = FakeAgent()
        self.store = self.agent.stores.config
        self.saved_keys = SavedKeys([], False)
        self.restart(*keys)

    def restart(self, *keys):
        self.keyring = Keyring(keys)
        self.data_keys = DataKeys(self.agent, lambda: self.keyring)
        self.data_keys.restore(self.saved_keys)
        self.table = EncryptedTable(
            self.agent, self.data_keys.keyring, "check", lambda _, fields: fields
        )
        text = DATA_KEYS_FILE.write(self.data_keys.state_file.content())
        self.saved_keys = DATA_KEYS_FILE.read(text.encode())
        self.data_keys.poll()

    def copy_from(self, other):
        self.agent.stores.merge(self.store, other.store.dump(0), 0)


@pytest.mark.parametrize("seed", range(10))
def test_any_sequence_of_keys_keeps_all_entries_unchanged_and_readable_for_a_newcomer(seed):
    random, machine, keys = Random(seed), Machine(OLD), [OLD]
    for step in range(12):
        machine.table.put(f"site-{step}", {"step": step})
        written = machine.store.find("check ", 0)
        keys = random.sample([*keys, Key(random.randbytes(32))], random.randint(1, 2))
        machine.restart(*keys)
        newcomer = Machine(keys[0])
        newcomer.copy_from(machine)
        assert len(machine.table.read()) == len(newcomer.table.read()) == step + 1
        assert machine.store.find("check ", 0) == written


def test_each_rotation_adds_one_entry_that_the_old_key_cannot_use():
    machine = Machine(OLD)
    for number in range(10):
        machine.table.put(f"site-{number}", {})
        machine.restart(Key(bytes([number]) * 32))
    assert len(machine.store.find(WRAPPED_PREFIX, 0)) == 10
    locked_out = Machine(OLD)
    locked_out.copy_from(machine)
    assert list(locked_out.table.read()) == ["site-0"]


def test_new_entry_can_be_read_with_each_cluster_key_alone_as_older_agents_do():
    machine = Machine(OLD)
    machine.restart(OLD, NEW)
    machine.table.put("shop", {})
    ((key, entry),) = machine.store.find_long("check ", 0).items()
    for cluster_key in (OLD, NEW):
        assert Keyring((cluster_key,)).decrypt(entry.text, key) == '["shop",{}]'


def test_entry_without_a_key_is_reported_until_the_key_is_back_or_the_entry_is_discarded():
    writer, machine = Machine(OLD), Machine(NEW)
    writer.table.update({"shop": {}, "blog": {}})
    machine.copy_from(writer)
    shared = SharedState(machine.agent, StateDirectory(None, quiet_log()))
    shared.encrypted.append(machine.table.entries)
    (warning,) = shared.warnings()
    assert f"cannot read 2 of the cluster's checks, because it lacks the key {OLD.name}" in warning
    assert shared.counters()["unreadable_entries"] == 2

    for keys in ((NEW, OLD), (NEW,)):
        machine.keyring = Keyring(keys)
        assert not [*shared.warnings()]

    machine.store.put_long("check 0123", "not encrypted", 0, None)
    assert "damaged" in next(shared.warnings())
    assert shared.discard_unreadable() == 1
    assert not [*shared.warnings()]
    assert list(machine.table.read()) == ["blog", "shop"]


@pytest.mark.parametrize("steps", [[(OLD, NEW)], [(OLD, NEW), (NEW, OLD), (NEW,)], [(NEW,)]])
def test_key_change_during_a_partition_does_not_revive_a_channel(steps):
    with Cluster(ALERTS, notify=None) as cluster:
        cluster.keys = [OLD]
        cluster.start(*NAMES)
        cluster.wait(3)
        cluster["n0"].shared.add_channel("ntfy:leaked-topic")
        cluster["n0"].shared.add_channel("https://kept.example.org/")
        cluster.wait(2)
        cluster.isolate("n2")
        cluster["n0"].shared.remove_channel("ntfy:leaked-topic")
        for keys in steps:
            cluster.wait(2)
            cluster.keys = keys
            cluster.reload()
        cluster.wait(2)
        assert len(channels_in_use(cluster)["n2"]) == 2
        cluster.isolate()
        expected = {name: ["https kept.example.org"] for name in cluster.agents}
        cluster.until(lambda: channels_in_use(cluster) == expected, 60)
