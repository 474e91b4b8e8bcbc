"""One copy of a store: eviction, long texts, and the status of each machine."""

from random import Random

import pytest

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.shared.entry import FOREVER, MAX_COUNTER, Entry, validation_error
from priomon_core.shared.status import MAX_ENTRIES_PER_MACHINE, StatusItem
from tests.support.lone_node import lone_stores

DAY = 24 * 3600


def keys_of(store, now=0):
    return [entry.key for entry in store.dump(now)]


@pytest.mark.parametrize("seed", range(5))
def test_full_store_keeps_the_newest_entries_in_whatever_order_they_arrive(seed):
    store = lone_stores().custom
    store.capacity = 3
    entries = [Entry(key, "x", 1 + number // 2, 1, 60) for number, key in enumerate("abcdefgh")]
    for entry in Random(seed).sample(entries, len(entries)):
        store.merge(entry, 0)
    assert (keys_of(store), store.rejected) == (["f", "g", "h"], 0)


def test_entry_from_a_peer_displaces_a_tombstone_and_is_counted_if_there_is_none():
    config = lone_stores().config
    config.capacity = 2
    config.put({"a": "x", "b": "x"}, 0, None)
    entry = Entry("c", "x", 1, 1, FOREVER)
    assert (config.merge(entry, 0), config.rejected) == (False, 1)
    config.remove(["a"], 0)
    assert (config.merge(entry, 0), config.rejected, keys_of(config)) == (True, 1, ["b", "c"])
    config.clear()
    assert (len(config), config.pinned) == (0, 0)


def test_entries_expire_and_are_evicted_in_order_after_many_rewrites():
    store = lone_stores().custom
    store.capacity = 3
    store.put({"oldest": "x"}, 0, None)
    store.put({"brief": "x"}, 0, 5 * SECOND)
    for _ in range(100):
        store.put({"busy": "x"}, 0, 60 * SECOND)
    store.put({"new": "x"}, 0, None)
    assert keys_of(store) == ["brief", "busy", "new"]
    store.expire(5 * SECOND)
    assert len(store) == 2


def long_texts(store):
    return {key: entry and entry.text for key, entry in store.find_long("rule ", 0).items()}


def test_long_text_can_grow_shrink_and_be_removed():
    config = lone_stores().config
    for text in ("a" * 500, "b" * 16 * 180, "c"):
        config.put_long("rule x", text, 0, None)
        assert long_texts(config) == {"rule x": text}
    assert len(config.find("", 0)) == 1
    with pytest.raises(SettingError, match="shorten it by 50%"):
        config.put_long("rule x", "d" * 32 * 180, 0, None)
    config.remove_long("rule x", 0)
    assert config.find("", 0) == []


def test_reader_never_sees_a_mixture_of_two_long_texts():
    writer, reader = lone_stores().config, lone_stores().config
    seen = []
    for letter in "ab":
        writer.put_long("rule x", letter * 400, 0, None)
        for piece in reversed(writer.dump(0)):
            reader.merge(piece, 0)
            seen.append(long_texts(reader)["rule x"])
    assert seen == [None, None, "a" * 400, None, None, "b" * 400]
    reader.merge(Entry("rule x 0", "", 99, 1, 60), 0)  # from a node that knew only one piece
    assert long_texts(reader) == {}


@pytest.mark.parametrize(
    ("field", "valid", "invalid", "message"),
    [
        ("key", "a\tb", "", "expected a name"),
        ("key", "k" * 255, "k" * 258, "name is too long; shorten it by 3 bytes"),
        ("text", "t" * 799, "t" * 800, "text is too long; shorten it by 1 bytes"),
        ("text", "a b", "a\tb", "one line of printable text"),
        ("life", 1, 0, "from 1 s to 366 days, found 0 s"),
        ("life", 366 * DAY, 366 * DAY + 1, "from 1 s to 366 days"),
        ("counter", 1, 0, "expected a counter"),
        ("counter", MAX_COUNTER, 2**35, "expected a counter"),
        ("age", 0, -1, "expected an age"),
        ("age", 2**32 - 1, 2**32, "expected an age"),
        ("writer", 0, -1, "as the writer"),
        ("writer", 2**32 - 1, 2**32, "as the writer"),
    ],
)
def test_entry_is_valid_up_to_the_limits_of_the_wire_format(field, valid, invalid, message):
    entry = Entry("k", "t", 1, 1, FOREVER)
    assert validation_error(entry._replace(**{field: valid})) is None
    assert message in validation_error(entry._replace(**{field: invalid}))


def status_entry(machine, number=0, text="x"):
    return Entry(f"{machine}\tfs\t{number}", text, 1 + number, 1, FOREVER if text else 60)


def test_status_of_a_former_member_is_dropped_and_then_ignored():
    status = lone_stores().status
    for machine in "ab":
        status.table.merge(status_entry(machine, 4), 0)
    status.table.retain({"a"})
    assert not status.table.merge(status_entry("b", 5), 0)
    assert (status.machines(), list(status.machines_with("fs"))) == ({"a"}, ["a"])
    assert [status.version(machine, "fs", "4") for machine in "ab"] == [5, 0]


def test_machine_with_too_many_entries_displaces_only_its_own_oldest_tombstone():
    table = lone_stores().status.table
    table.merge(status_entry("b", text=""), 0)
    for number in range(MAX_ENTRIES_PER_MACHINE):
        table.merge(status_entry("a", number, text="" if number in (9, 10) else "x"), 0)
    assert table.merge(status_entry("a", 1000), 0)
    assert {"a\tfs\t9", "a\tfs\t10", "b\tfs\t0"} - set(keys_of(table)) == {"a\tfs\t9"}
    assert [table.merge(status_entry("a", number), 0) for number in (1001, 1002)] == [True, False]


def test_invalid_status_items_are_counted_and_the_rest_is_published():
    status = lone_stores().status
    texts = {"a": "", "b": "two\nlines", "c": "x" * 700}
    status.publish("fs", {key: StatusItem(text) for key, text in texts.items()}, 0)
    assert (list(status.get("me", "fs")), status.dropped("me")) == (["c"], 2)
    assert status.used_percent() == pytest.approx(100 * 700 / 16_000, rel=0.05)
