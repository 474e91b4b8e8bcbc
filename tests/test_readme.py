"""The README's Python finds the crash. `test_docs.py` compares the outputs that it shows."""

import ast

import pytest

from priomon_core import ROOT
from tests.support.doc_examples import examples

README = ROOT / "README.md"

pytestmark = [pytest.mark.verify, pytest.mark.essential]


def test_python_example_says_when_all_nodes_knew_of_the_crash(capsys):
    (code,) = examples(README, "python")
    exec(code, {})
    assert 1 < ast.literal_eval(capsys.readouterr().out)["seconds_to_all"] < 30
