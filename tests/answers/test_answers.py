"""The checkout gives the answers of the last release, except for those in differences.yaml."""

from fnmatch import fnmatchcase
from math import nan

import pytest
import yaml

from priomon_core import __version__
from tests.answers.compare import HERE, MISSING, PROGRAMS, collect_answers, find_differences
from tests.released.make import ROOT, last_release

INTENDED = yaml.safe_load((HERE / "differences.yaml").read_text("utf-8")).get(__version__) or []


@pytest.mark.answers
@pytest.mark.parametrize("program", PROGRAMS)
def test_only_the_listed_answers_have_changed(program):
    old, old_failures = collect_answers(program, last_release()["commit"])
    new, new_failures = collect_answers(program, None)
    assert not old_failures, "\n".join(old_failures.values())
    assert not new_failures, "\n".join(new_failures.values())

    patterns = {pattern for entry in INTENDED for pattern in entry.get(program, ())}
    problems, used = [], set()
    for difference in find_differences(old, new):
        matching = {pattern for pattern in patterns if fnmatchcase(difference.path, pattern)}
        used |= matching
        if not matching:
            problems.append(str(difference))
    problems += [f"{pattern} is listed, but has not changed" for pattern in patterns - used]
    assert not problems, "\n".join(problems)


def test_each_intended_difference_has_a_reason_and_is_in_the_changelog():
    newest = (ROOT / "CHANGELOG.md").read_text("utf-8").split("\n## ")[1]
    for entry in INTENDED:
        assert entry["reason"]
        assert entry["changelog"] in " ".join(newest.split())


def test_changed_and_missing_values_are_differences_and_added_keys_are_not():
    old = {"same": [nan, 0.3], "changed": [{"a": 1.0}], "longer": [1], "gone": None}
    new = {"same": [nan, 0.1 + 0.2], "changed": [{"a": 1.001}], "longer": [1, 2], "added": 1}
    assert list(find_differences(old, new)) == [
        ("changed.0.a", 1.0, 1.001),
        ("longer", [1], [1, 2]),
        ("gone", None, MISSING),
    ]
