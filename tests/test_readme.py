"""The README's scenario prints what the README shows, and its Python finds the crash."""

import ast
import re
import shlex

import pytest

from priomon_core import ROOT
from tests.support.doc_examples import examples, write_example_files
from tests.support.sim_cli import invoke

README = ROOT / "README.md"

pytestmark = [pytest.mark.verify, pytest.mark.essential]


@pytest.mark.usefixtures("empty_pictures")
def test_scenario_prints_the_output_beside_it(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_example_files(README, tmp_path)
    (block,) = [text for text in examples(README, "console") if "outage.yaml" in text]
    for example in block.split("$ python -m priomon_sim ")[1:]:
        command, _, output = example.partition("\n")
        printed = invoke(*shlex.split(command, comments=True)).stdout
        for shown in re.split(r"(?m)^\.\.\.$", output):
            assert " ".join(shown.split()) in " ".join(printed.split()), printed


def test_python_example_says_when_all_nodes_knew_of_the_crash(capsys):
    (code,) = examples(README, "python")
    exec(code, {})
    assert 1 < ast.literal_eval(capsys.readouterr().out)["seconds_to_all"] < 30
