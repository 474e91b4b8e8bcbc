"""The examples and commands of the last release's manual work, after the changelog's steps."""

import json
import sys

import pytest

from tests.released.breaks import BREAKS, REWRITES, apply_upgrade_steps
from tests.released.make import ROOT, released
from tests.released.test_files import priomon_sim
from tests.support.doc_examples import FILE_NAME, command_lines, examples
from tests.test_docs import assert_commands_parse
from tools.update_outputs import find_runnable_blocks, run_page

MANUAL = released()[-1] / "manual"
PAGES = sorted(page.relative_to(MANUAL).as_posix() for page in MANUAL.rglob("*.md"))
PLUG_INS = {
    "eager": "gossip.strategy=eager:Eager",
    "steady": "filter=steady:Steady",
    "impatient": "detection.detector=impatient:Impatient",
}


def copy_upgraded(name, folder):
    """Copy a file of the manual to `folder`, with the upgrade steps applied."""
    copy = folder / (MANUAL / name).name
    copy.write_text(apply_upgrade_steps((MANUAL / name).read_text("utf-8")), "utf-8")
    return copy


def list_steps(page):
    """Return the files, programs and commands that a reader of a page runs."""
    steps = examples(page, "yaml", only_run=True)
    for block in find_runnable_blocks(page.read_text("utf-8")):
        if block["kind"] == "python run":
            steps.append(block["text"])
        else:
            steps += command_lines([block["text"]])
    return steps


def needs_own_run(name):
    """Return whether a page has examples that test_docs.py does not run from today's page."""
    steps, today = list_steps(MANUAL / name), ROOT / name
    return bool(steps) and not (today.exists() and list_steps(today) == steps)


@pytest.fixture
def forget_modules():
    """Unload the modules that the test writes, because today's examples have the same names."""
    names = []
    yield names
    for name in names:
        sys.modules.pop(name, None)


def test_each_break_is_in_the_changelog():
    newest = (ROOT / "CHANGELOG.md").read_text("utf-8").split("\n## ")[1]
    steps = " ".join(newest.partition("### When you upgrade")[2].partition("\n### ")[0].split())
    assert [entry["changelog"] for entry in BREAKS if entry["changelog"] not in steps] == []
    assert [entry for entry in BREAKS if not entry.keys() & {"gone", "rewrite"}] == []


def test_each_rewritten_text_is_in_the_manual():
    files = [*MANUAL.rglob("*.*"), *MANUAL.parent.glob("scenarios/*")]
    text = "".join(file.read_text("utf-8") for file in files)
    assert [old for old in REWRITES if old not in text] == []


@pytest.mark.essential
def test_commands_parse(tmp_path):
    assert PAGES
    for name in PAGES:
        assert_commands_parse(copy_upgraded(name, tmp_path))


@pytest.mark.verify
@pytest.mark.parametrize("name", sorted({"README.md", *filter(needs_own_run, PAGES)}))
def test_examples_run(name, tmp_path, forget_modules):
    """Their outputs may differ from those that the page shows."""
    page = copy_upgraded(name, tmp_path)
    files = filter(None, map(FILE_NAME.match, examples(page, "python", only_run=True)))
    forget_modules += [file[1].removesuffix(".py") for file in files]
    assert list_steps(page)
    run_page(page)  # raises an error if an example fails


@pytest.mark.verify
@pytest.mark.parametrize("module", PLUG_INS)
def test_example_plug_in_runs(module, tmp_path, monkeypatch, forget_modules):
    copy_upgraded(f"examples/{module}.py", tmp_path)
    forget_modules.append(module)
    monkeypatch.syspath_prepend(tmp_path)
    (scenario := tmp_path / "small.yaml").write_text("nodes: 4\nduration: 10 s\n")
    printed = priomon_sim(scenario, "--set", PLUG_INS[module], "--json", "--output", tmp_path)
    assert json.loads(printed)["coverage_final"] == 1
