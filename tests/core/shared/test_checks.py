"""Tests for the descriptions and failure reasons of checks in the status store."""

from priomon_core.shared.checks import (
    DETAILS_TOPIC,
    MAX_REASON_BYTES,
    LocalCheck,
    publish_check_failures,
    publish_local_checks,
    read_check_failures,
    read_local_checks,
)
from priomon_core.shared.status import MAX_ITEMS, StatusItem, StatusStore
from priomon_core.shared.store import Writer


def test_check_failure_reasons_are_sanitized_and_removed_on_recovery():
    status = StatusStore(Writer(lambda: 1, lambda *_: None), lambda: "a")
    publish_check_failures(status, {"blog": "two\nlines", "shop": "é" * 1000}, now=0)
    shortened = "é" * (MAX_REASON_BYTES // 2)
    assert read_check_failures(status, "a") == (("blog", "two?lines"), ("shop", shortened))
    publish_check_failures(status, {}, now=1)
    assert read_check_failures(status, "a") == ()


def test_descriptions_survive_a_round_trip_and_invalid_ones_are_skipped():
    status = StatusStore(Writer(lambda: 1, lambda *_: None), lambda: "a")
    blog = LocalCheck("http", "https://blog.test", every_seconds=30, response_seconds=0.04)
    publish_local_checks(status, {"blog": blog}, now=0)
    assert read_local_checks(status, "a") == {"blog": blog}

    invalid = ["{", "{}", "7", '"text"', '["tcp"]', "[1,2]", '["tcp","","","",NaN]']
    invalid += [f'["tcp","","","",1,2,3,{number}]' for number in ("NaN", "-1", "1e308", '"4"')]
    texts = [*invalid, '["tcp","db:1","","",1,2,3,4,0,"from a later release"]']
    status.publish(DETAILS_TOPIC, {str(i): StatusItem(text) for i, text in enumerate(texts)}, now=1)
    assert [check.target for check in read_local_checks(status, "a").values()] == ["db:1"]


def test_escapes_in_a_peers_description_are_made_printable():
    status = StatusStore(Writer(lambda: 1, lambda *_: None), lambda: "a")
    text = r'["tcp","\u001b[2J","\ud800","",null,null,null,null]'
    status.publish(DETAILS_TOPIC, {"db": StatusItem(text)}, now=0)
    assert read_local_checks(status, "a") == {"db": LocalCheck("tcp", "?[2J", "?")}


def test_failure_that_ended_while_the_quota_was_full_does_not_appear_later():
    status = StatusStore(Writer(lambda: 1, lambda *_: None), lambda: "a")
    status.publish("other", {str(i): StatusItem("x", 99) for i in range(MAX_ITEMS)}, now=0)
    publish_check_failures(status, {"blog": "HTTP 502"}, now=1)
    publish_check_failures(status, {}, now=2)
    assert status.dropped("a") == 0
    status.publish("other", {}, now=3)
    assert read_check_failures(status, "a") == ()
