"""Descriptions: formatting and parsing round-trip, and invalid ones are refused."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core import __version__
from priomon_core.errors import SettingError
from priomon_core.metrics import (
    BUILT_IN,
    CPU,
    LOAD,
    NETWORK,
    STANDARD_METRICS,
    STORAGE,
    SWAP,
    TEMPERATURE,
    Metric,
    Priority,
)
from priomon_core.state import description
from priomon_core.state.description import (
    MAX_DESCRIPTION_BYTES,
    THIS_RELEASE,
    UNKNOWN_RELEASE,
    Release,
    format_description,
    parse_description,
)
from tests.support.wire_layout import PAGE

NUMBERS = st.floats(0.001, 1e6)
LINEAR = st.builds(
    lambda bound, priority, signed, silence, alarm: Metric(
        "x", "km/h", bound, priority, "linear", 1.0, signed, silence, alarm
    ),
    NUMBERS,
    st.sampled_from(Priority),
    st.booleans(),
    st.none() | NUMBERS,
    st.none() | NUMBERS,
)
LOG = st.builds(
    lambda floor, priority: Metric("y", "B", 1.5, priority, "log", floor),
    NUMBERS,
    st.sampled_from(Priority),
)


def test_default_description_has_only_the_release() -> None:
    assert format_description(BUILT_IN) == f"v\t{__version__}\t{THIS_RELEASE.highest}"
    assert parse_description(format_description(BUILT_IN)) == (BUILT_IN, {}, THIS_RELEASE, 0)


def test_data_budget_round_trips() -> None:
    about = format_description(BUILT_IN, {"role": "db"}, budget=10_000_000)
    assert about.endswith("\nd\t10000000")
    assert (parse_description(about).budget, parse_description(about).tags) == (
        10_000_000,
        {"role": "db"},
    )
    with pytest.raises(SettingError, match="invalid line"):
        parse_description("d\tmuch")


def test_empty_description_means_an_unknown_release() -> None:
    assert parse_description("") == (BUILT_IN, {}, UNKNOWN_RELEASE, 0)
    assert format_description(BUILT_IN, release=UNKNOWN_RELEASE) == ""


def test_extra_fields_of_the_release_line_are_ignored() -> None:
    assert parse_description("v\t3.0\t7\t2\tnew").release == Release("3.0", 2, 7)
    assert parse_description(
        format_description(BUILT_IN, release=Release("3.0", 2, 7))
    ).release == Release("3.0", 2, 7)


@pytest.mark.parametrize(
    ("others", "shared"), [((1, 1), 1), ((1, 9), 3), ((2, 2), 2), ((3, 4), 3), ((4, 5), 0)]
)
def test_two_releases_negotiate_their_highest_common_wire_format(
    others: tuple[int, int], shared: int
) -> None:
    here, there = Release("1.0", 1, 3), Release("2.0", *others)
    assert here.shares(there) == there.shares(here) == shared


@given(LINEAR, LOG, st.booleans())
def test_metrics_round_trip(linear: Metric, log: Metric, usual: bool) -> None:
    metrics = (*BUILT_IN, linear, log) if usual else (linear, NETWORK, log)
    assert parse_description(format_description(metrics)).metrics == metrics


def test_description_records_whether_each_filter_guarantees_the_error_bound() -> None:
    metrics = [Metric("a", "", 1.0, filter="none"), Metric("b", "", 1.0, filter="schedule")]
    assert [
        metric.keeps_bound for metric in parse_description(format_description(metrics)).metrics
    ] == [True, False]


def test_tags_are_sorted_by_name() -> None:
    found = parse_description(format_description(BUILT_IN, {"role": "db primary", "rack": "3"}))
    assert [*found.tags.items()] == [("rack", "3"), ("role", "db primary")]
    assert found.metrics == BUILT_IN


def test_unknown_lines_and_fields_are_ignored() -> None:
    found = parse_description(
        "b\tmore\nm\tqueue\tjobs\t5\t1\ta90\tznew\nnew\tline\nt\trole\tdb\tmore"
    )
    assert found[:2] == (
        (*BUILT_IN, Metric("queue", "jobs", 5.0, Priority.HIGH, alarm=90.0)),
        {"role": "db"},
    )


def test_standard_metrics_are_written_by_name() -> None:
    queue, home, hot = (
        Metric("queue", "jobs", 5.0),
        replace(STORAGE, name="storage_home"),
        replace(TEMPERATURE, alarm=98.0),
    )
    text = format_description(
        metrics := (*BUILT_IN, queue, home, LOAD, SWAP, hot), release=UNKNOWN_RELEASE
    )
    assert text == "b\nm\tqueue\tjobs\t5\t2\nu\tstorage_home\tload\tswap\ttemperature=98"
    assert parse_description(text).metrics == metrics


@given(
    st.permutations([*STANDARD_METRICS, CPU]),
    st.sampled_from(
        [replace(LOAD, bound=3.0), replace(SWAP, alarm=None), replace(SWAP, alarm=50.0)]
    ),
)
def test_modified_and_reordered_standard_metrics_round_trip(
    usual: list[Metric], changed: Metric
) -> None:
    metrics = tuple(changed if metric.name == changed.name else metric for metric in usual)
    assert parse_description(format_description(metrics)).metrics == metrics


def test_standard_metrics_match_the_wire_docs() -> None:
    """These definitions must never change, or releases would misread each other's values."""
    names = (
        "b\n"
        "u\tload\tswap\ttemperature\tbattery\tdisk\tgpu\tgpu_memory\tgpu_temperature\tstorage_home"
    )
    (written_out,) = re.findall(
        r"^```text\n(m\t.*?)\n```", PAGE.read_text("utf-8"), re.MULTILINE | re.DOTALL
    )
    assert parse_description(names).metrics == parse_description(written_out).metrics


def test_standard_metric_unknown_to_older_releases_is_described_in_full(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Older releases then show it like a custom metric."""
    monkeypatch.setattr(description, "DESCRIBED_IN_FULL", {"swap"})
    text = format_description(
        metrics := (*BUILT_IN, LOAD, SWAP, TEMPERATURE), release=UNKNOWN_RELEASE
    )
    assert text == "b\nu\tload\nm\tswap\t%\t5\t3\ta90\nu\ttemperature"
    assert parse_description(text).metrics == metrics


def test_parsing_stops_at_an_unknown_standard_metric() -> None:
    """Skipping only that metric would assign the later levels to the wrong metrics."""
    assert parse_description("b\nu\tload\tdark_matter\tswap").metrics == (*BUILT_IN, LOAD)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("m\tqueue\tjobs", "invalid line"),
        ("m\tqueue\tjobs\tfive\t1", "invalid line .*: could not convert"),
        ("m\tqueue\tjobs\tnan\t1", "the bound must be above 0, got nan"),
        ("m\tqueue\tjobs\t1\t9", "invalid line .*: 9 is not a valid Priority"),
        ("t\trole", "invalid line"),
        ("d", "invalid line"),
        (
            "v\t2.0\t2\t3",
            "invalid line .*: invalid release: expected a printable version",
        ),
        ("v\t2.0", "invalid line"),
        ("t\t1\tdb", "tag '1': expected letters"),
        ("t\trole\t\x07", "tag role: expected some printable text"),
        ("b\nm\tcpu\t%\t5\t1", "with distinct names, found cpu, memory, network, storage, cpu"),
        (
            "x" * (MAX_DESCRIPTION_BYTES + 1),
            (
                f"metrics and tags take {MAX_DESCRIPTION_BYTES + 1} B, "
                f"but the limit is {MAX_DESCRIPTION_BYTES} B"
            ),
        ),
    ],
)
def test_invalid_description_is_refused(text: str, message: str) -> None:
    with pytest.raises(SettingError, match=message):
        parse_description(text)


@pytest.mark.parametrize("tags", [{"role": "a\tb"}, {"role": "a\nb"}, {"ro le": "a"}, {"role": ""}])
def test_invalid_tag_is_refused(tags: dict[str, str]) -> None:
    with pytest.raises(SettingError, match="tag"):
        format_description((CPU,), tags)
