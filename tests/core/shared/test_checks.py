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
from priomon_core.shared.status import StatusItem, StatusStore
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
    texts = [*invalid, '["tcp","db:1","","",1,2,3,4,"from a later release"]']
    status.publish(DETAILS_TOPIC, {str(i): StatusItem(text) for i, text in enumerate(texts)}, now=1)
    assert [check.target for check in read_local_checks(status, "a").values()] == ["db:1"]
