"""Tests for storing shared checks, and for the encrypted table that holds them."""

import pytest

from priomon_core.errors import SettingError
from priomon_monitor.checks.catalog import CheckCatalog
from priomon_monitor.checks.definitions import parse_definition
from priomon_node.cluster.data_keys import DataKeys
from priomon_node.cluster.encrypted_table import EncryptedTable
from priomon_node.network.keys import Key, Keyring
from tests.support.editing import pause_check, put_check
from tests.support.virtual_cluster import VirtualCluster

OLD, NEW = Key(b"o" * 32), Key(b"n" * 32)
LOGIN_URL = "https://me:secret@shop.test/"


class Catalogs:
    """Two agents, each with a catalog. Tests can replace their keys in `keyrings`."""

    def __init__(self, loop):
        self.cluster = VirtualCluster(loop)
        self.cluster.start("n0", "n1")
        self.cluster.until(self.cluster.all_alive, 10)
        self.keyrings = {"n0": Keyring((OLD,)), "n1": Keyring((OLD,))}
        self.first, self.second = (
            CheckCatalog(agent, DataKeys(agent, lambda name=name: self.keyrings[name]).keyring)
            for name, agent in self.cluster.agents.items()
        )

    def stored(self):
        agent = self.cluster.agents["n0"]
        return agent.node.stores.config.find("check ", agent.now_ns())

    def use_keys(self, *keys):
        self.keyrings = dict.fromkeys(self.keyrings, Keyring(keys))
        self.cluster.wait(1)


@pytest.fixture
def catalogs(virtual_loop):
    return Catalogs(virtual_loop)


def define(name="shop", target=LOGIN_URL, **fields):
    return parse_definition({"target": target, **fields}, name)


def test_changes_reach_the_other_agent_with_the_same_revision(catalogs):
    first, second = catalogs.first, catalogs.second
    added = put_check(first, define())
    catalogs.cluster.wait(1)
    assert (second.get("shop"), second.get("shop").revision) == (added, added.revision)
    assert put_check(first, define()).revision == added.revision
    assert pause_check(second, "shop", True).revision != added.revision
    catalogs.cluster.wait(1)
    assert first.get("shop").paused
    first.remove("shop")
    catalogs.cluster.wait(1)
    assert not second.definitions


def test_votes_stay_valid_if_an_edit_does_not_affect_probes(catalogs):
    revision = put_check(catalogs.first, define()).revision
    labels = {"depends": "db", "public": "Shop", "group": "Sales"}
    assert (
        put_check(catalogs.first, catalogs.first.with_changes("shop", labels)).revision == revision
    )
    catalogs.cluster.wait(1)
    assert catalogs.second.get("shop") == define(**labels)
    assert (
        put_check(catalogs.first, catalogs.first.with_changes("shop", {"contains": "a"})).revision
        != revision
    )


def test_hidden_secrets_are_kept_only_while_the_request_goes_to_the_same_place(catalogs):
    catalog = catalogs.first
    stored = put_check(catalog, define(target="https://shop.test/", headers={"X-Key": "s3cret"}))
    exported = stored.to_redacted_fields()
    assert "s3cret" not in f"{exported} {stored}"
    assert catalog.prepare(define(**exported)) == stored
    for changes in (
        {"target": "https://other.test/"},
        {"headers": {"Host": "other.test"}},
        {"headers": {"X-Other": "***"}},
    ):
        with pytest.raises(SettingError, match=r"headers: \*\*\* stands for the stored value"):
            put_check(catalog, catalog.with_changes("shop", changes))
    catalogs.cluster.wait(1)
    assert catalogs.second.get("shop") == stored


def test_same_name_added_on_two_agents_at_once_gives_one_check(catalogs):
    put_check(catalogs.first, define(target="db:1"))
    put_check(catalogs.second, define(contains="a" * 500))
    catalogs.cluster.wait(5)
    assert list(catalogs.first.definitions) == ["shop"]
    assert catalogs.first.definitions == catalogs.second.definitions


def test_stored_check_reveals_nothing_and_needs_the_key(catalogs):
    put_check(catalogs.first, define())
    assert catalogs.stored() and "shop" not in str(catalogs.stored())
    catalogs.keyrings["n0"] = None
    assert not catalogs.first.definitions
    with pytest.raises(SettingError, match="the cluster has no key"):
        put_check(catalogs.first, define())


def test_longest_check_survives_a_key_rotation(catalogs):
    with pytest.raises(SettingError, match=r"too long; shorten it by (\d+) bytes") as caught:
        put_check(catalogs.first, define(contains="a" * 1000))
    longest = define(contains="a" * (1000 - int(str(caught.value).split()[-2])))
    put_check(catalogs.first, longest)
    paused = pause_check(catalogs.first, "shop", True)
    for keys in ((OLD, NEW), (NEW, OLD), (NEW,)):
        catalogs.use_keys(*keys)
        assert catalogs.second.get("shop").revision == paused.revision
    catalogs.use_keys(NEW, OLD)
    assert not pause_check(catalogs.second, "shop", False).paused


def test_check_that_cannot_be_read_can_be_removed(catalogs):
    catalogs.keyrings["n1"] = Keyring((NEW,))
    put_check(catalogs.first, define())
    catalogs.cluster.wait(1)
    assert catalogs.second.exists("shop") and not catalogs.second.definitions
    catalogs.second.remove("shop")
    catalogs.cluster.wait(1)
    assert not catalogs.first.definitions


def test_later_release_may_store_unknown_keys_and_kinds(catalogs):
    agent = catalogs.cluster.agents["n0"]
    table = EncryptedTable(agent, lambda: Keyring((OLD,)), "check", lambda _, fields: fields)
    table.put("shop", {"target": "db:1", "revision": "1", "colour": "red"})
    table.put("other", {"target": "quic://shop.test", "revision": "1"})
    assert list(catalogs.first.definitions) == ["shop"]


def test_hidden_password_is_kept_only_for_the_same_name_and_url(catalogs):
    catalog = catalogs.first
    exported = put_check(catalog, define()).target.without_password
    assert put_check(catalog, define(target=exported, every="5m")).target.url == LOGIN_URL
    for check in (define("copy", exported), define(target=exported.replace("shop", "evil"))):
        with pytest.raises(SettingError, match="give the password again"):
            put_check(catalog, check)


def test_unknown_name_gets_a_suggestion(catalogs):
    put_check(catalogs.first, define())
    with pytest.raises(SettingError, match="did you mean shop"):
        catalogs.first.remove("shpo")
