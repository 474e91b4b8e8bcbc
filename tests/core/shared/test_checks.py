"""Tests for the reasons of failing checks in the status store."""

from priomon_core.shared.checks import (
    MAX_REASON_BYTES,
    publish_check_failures,
    read_check_failures,
)
from priomon_core.shared.status import StatusStore
from priomon_core.shared.store import Writer


def test_check_failure_reasons_are_sanitized_and_removed_on_recovery():
    status = StatusStore(Writer(lambda: 1, lambda *_: None), lambda: "a")
    publish_check_failures(status, {"blog": "two\nlines", "shop": "é" * 1000}, now=0)
    shortened = "é" * (MAX_REASON_BYTES // 2)
    assert read_check_failures(status, "a") == (("blog", "two?lines"), ("shop", shortened))
    publish_check_failures(status, {}, now=1)
    assert read_check_failures(status, "a") == ()
