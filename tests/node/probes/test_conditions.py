"""Tests for conditions on the fields of a JSON response."""

import re
from pathlib import Path

import pytest

from priomon_core.errors import SettingError
from priomon_node.settings.conditions import parse_condition, parse_document

BODY = b"""{
    "status": "ok", "note": "a < b", "version": "2", "load": NaN, "one": 1,
    "queue": {"length": 7}, "database": {"connected": true}, "checks": {"db-1": "up"},
    "disks": [{"free": "2000000000"}], "jobs": [{"state": "done"}]
}"""


def problem_of(text):
    return parse_condition(text).find_problem(parse_document(BODY))


def test_conditions_in_the_docs_hold():
    page = (Path(__file__).parents[3] / "docs/reference/check-options.md").read_text("utf-8")
    table = page.partition("| Condition | Holds if |")[2].partition("\n\n")[0]
    conditions = re.findall(r"^\| `(.+?)` \|", table, re.MULTILINE)
    assert len(conditions) > 5 and not any(map(problem_of, conditions))


@pytest.mark.parametrize(
    "text",
    [
        'status=="ok"',
        "$.status == 'ok'",
        ".queue.length <= `7`",
        "note == 'a < b'",
        "version == '2'",
        "status != null",
        "max(jobs[:1].length(state)) > 3",
    ],
)
def test_usual_spellings_hold(text):
    assert problem_of(text) == ""


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("queue.length < 7", "fails queue.length < 7"),
        ("status == null", "fails status == null"),
        ("state != null", "fails state != null"),
        ("state != down", "has no state"),
        ("load != 1", "has no load"),
        ("queue != down", "has a value for queue that is not a string"),
        ("status > 1", "has a value for status that is not a number"),
        ("one == true", "has a value for one that is not true or false"),
        ("length(tasks) == 0", "has no values from which to compute length(tasks)"),
    ],
)
def test_wrong_missing_or_mistyped_field_fails(text, problem):
    assert problem_of(text) == problem


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("status", "expected a field, an operator and a value"),
        ("status = ok", "expected a field, an operator and a value"),
        ("== ok", "expected a field, an operator and a value"),
        ("checks.db-1 == up", "in double quotes"),
        ("status ==", "expected a number, true"),
        ("a == 1 && b == 2", "expected a number, true"),
        ("status < ok", "expected a number after <"),
        ("[@, @] == 1", "expected one field"),
        ("to_string(@) == a", "expected one of the functions"),
    ],
)
def test_invalid_condition_is_explained(text, problem):
    with pytest.raises(SettingError, match=re.escape(problem)):
        parse_condition(text)
