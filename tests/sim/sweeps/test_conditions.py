"""Tests of the conditions in `skip_where`, including their restricted syntax."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_sim.scenario.units import to_plain_value
from priomon_sim.sweeps.conditions import compile_condition

PATHS = ["gossip.fanout", "network.loss", "gossip.period", "gossip.strategy"]
VALUES = {"gossip.fanout": 3, "network.loss": 0.2, "gossip.period": 0.5, "gossip.strategy": "demon"}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("fanout > 2 and loss == 0.2", True),
        ("gossip.fanout > 3 or loss < 0.1", False),
        ("not fanout == 3", False),
        ("loss >= '20%'", True),
        ("period < '500 ms'", False),
        ("period <= '500 ms'", True),
        ("strategy == 'demon'", True),
        ("strategy in ('demon', 'scuttlebutt') and fanout not in [1, 2]", True),
        ("1 < fanout < 3", False),
        ("fanout * loss / period - 1.2 < 0.001", True),
        ("fanout % 2 == 1", True),
        ("-fanout < +0", True),
        ("True", True),
    ],
)
def test_condition_evaluates_against_the_point(text: str, expected: bool) -> None:
    assert compile_condition(text, PATHS)(VALUES) is expected


@given(st.integers(-9, 9), st.integers(-9, 9), st.sampled_from(["<", "<=", ">", ">=", "==", "!="]))
def test_comparisons_match_python(a: int, b: int, operator: str) -> None:
    assert compile_condition(f"a {operator} b", ["a", "b"])({"a": a, "b": b}) is eval(
        f"{a} {operator} {b}"
    )


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("fanout >", "invalid condition; expected comparisons"),
        ("loss > 20%", "invalid condition; expected comparisons"),
        ("fanuot > 2", "unknown setting 'fanuot'; did you mean 'fanout'?"),
        ("open('x')", "unknown setting 'open'"),
        ("fanout ** 9 > 1", "invalid condition"),
        ("(lambda: 1)()", "invalid condition"),
        ("fanout.__class__ == 1", "unknown setting 'fanout.__class__'"),
        ("(1).real", "invalid condition"),
        ("[x for x in fanout]", "unknown setting 'x'"),
        ("fanout and " * 3000 + "1 <", "invalid condition"),
        ("(" * 3000, "invalid condition"),
    ],
)
def test_invalid_condition_is_rejected(text: str, message: str) -> None:
    with pytest.raises(SettingError) as caught:
        compile_condition(text, PATHS)
    assert message in str(caught.value)


def test_ambiguous_name_is_rejected() -> None:
    with pytest.raises(
        SettingError, match=r"ambiguous; write metrics\.cpu\.bound or metrics\.memory\.bound"
    ):
        compile_condition("bound > 2", ["metrics.cpu.bound", "metrics.memory.bound"])


@pytest.mark.parametrize(
    "text", ["strategy > 3", "fanout / 0 > 1", "fanout(1)", "strategy + 1 > 2"]
)
def test_evaluation_error_names_the_point(text: str) -> None:
    with pytest.raises(SettingError, match=r"cannot be evaluated for gossip\.fanout=3, .*: "):
        compile_condition(text, PATHS)(VALUES)


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("250 ms", (0.25, "s")),
        ("20%", (0.2, "")),
        ("8 kbit/s", (1000.0, "B/s")),
        ("64 kB", (64_000, "B")),
        ("200%", ("200%", "")),
        ("demon", ("demon", "")),
        ("7", ("7", "")),
        (7, (7, "")),
        (True, (True, "")),
        ({"a": 1}, ('{"a": 1}', "")),
    ],
)
def test_quantities_with_units_are_converted_to_plain_numbers(
    value: object, expected: tuple[object, str]
) -> None:
    assert to_plain_value(value) == expected
