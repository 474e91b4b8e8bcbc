"""The docs match the product: generated pages are current, links resolve, and examples work.

Every `$ command` in a ```console block must parse. The commands in a ```console run block are also
run, in a folder that holds the scenarios and the page's ```yaml run and ```python run blocks that
name a file in their first line. All ```python run blocks are run in the same way.
"""

import importlib
import re
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import click
import pytest
from click.testing import CliRunner

from priomon.command import main
from priomon_core import __version__
from priomon_lab.cli.main import main as lab_cli
from priomon_node.cli import main as node_cli
from priomon_node.settings import metrics as metric_settings
from priomon_node.settings.agent import FILE_ONLY, READERS, deprecated, load
from priomon_node.settings.values import SettingsError, collect_warnings
from priomon_sim.cli.main import main as sim_cli
from priomon_sim.scenario.document import schema
from priomon_sim.scenario.error_messages import TAG_KEYS
from tests.support.doc_examples import command_lines, examples, write_example_files
from tests.support.fake_agent import FakeAgent, fake_app, fake_program
from tools import generate_reference as generator

pytestmark = pytest.mark.usefixtures("empty_pictures")

ROOT = Path(__file__).parent.parent
FOLDERS = (
    ".",
    "docs/**",
    "results",
    "results/reference",
    "scenarios/traces",
    "benchmarks",
    "tests",
)
PAGES = sorted(page for folder in FOLDERS for page in ROOT.glob(f"{folder}/*.md"))
CLIS: dict[str, click.Group] = {
    "priomon": main,
    "priomon_sim": sim_cli,
    "priomon_node": node_cli,
    "priomon_lab": lab_cli,
}
REFERENCE = {"priomon": node_cli, "priomon sim": sim_cli, "priomon lab": lab_cli}
LINK = re.compile(r"!?\[[^\]]*\]\(([^)\s]+)\)")
SOURCE = re.compile(
    r"`((?:tests|docs|tools|benchmarks|scenarios|results/reference|priomon_\w+)/[a-z0-9_./-]+)"
    r"(?:::(\w+))?`"
)
HEADING = re.compile(r"^#+ (.*)$", re.MULTILINE)


def test_generated_files_are_up_to_date() -> None:
    assert generator.main(["--check"]) == 0, f"run {generator.COMMAND}"


def test_generator_detects_an_edited_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(generator, "ROOT", tmp_path)
    assert generator.main(["--check"]) == 1
    assert generator.main([]) == 0
    assert generator.main(["--check"]) == 0
    (tmp_path / "docs/reference/result-tables.md").write_text("edited by hand\n", "utf-8")
    assert generator.main(["--check"]) == 1
    assert generator.main(["--chekc"]) == 2


def reference(pattern: str) -> str:
    """Return the text of the reference pages whose names match `pattern`."""
    pages = sorted(ROOT.glob(f"docs/reference/{pattern}.md"))
    return "\n".join(page.read_text("utf-8") for page in pages)


@pytest.mark.parametrize(
    "module_name", ["priomon", "priomon_sim", "priomon_sim.protocols", "priomon.plugins"]
)
def test_api_page_lists_exactly_the_exported_names(module_name: str) -> None:
    page = (ROOT / "docs/reference/api.md").read_text("utf-8")
    section = page.partition(f"\n## `{module_name}`\n")[2].partition("\n## ")[0]
    listed = re.findall(r"^\| `(\w+)` \|", section, re.MULTILINE)
    module = importlib.import_module(module_name)
    assert sorted(listed) == sorted(module.__all__)
    assert all(hasattr(module, name) for name in listed)


def test_citation_names_the_current_version() -> None:
    assert f"\nversion: {__version__}\n" in (ROOT / "CITATION.cff").read_text("utf-8")


def commands(program: str, command: click.Command) -> Iterator[tuple[str, click.Command]]:
    yield program, command
    if isinstance(command, click.Group):
        for name, inner in command.commands.items():
            yield from commands(f"{program} {name}", inner)


@pytest.mark.parametrize(
    ("title", "command"), [one for name, cli in REFERENCE.items() for one in commands(name, cli)]
)
def test_reference_lists_every_command_and_option(title: str, command: click.Command) -> None:
    _, heading, rest = reference("*-commands").partition(f"## {title}\n")
    assert heading
    section = rest.partition("\n## ")[0]
    if "#connection-options)" in section:
        section += reference("agent-commands").partition("## Connection options")[2]
    if "(agent-settings.md)" in section:
        section += reference("agent-settings")
    for parameter in command.params:
        if parameter.name in deprecated.SETTINGS:
            continue
        for name in (
            parameter.opts if isinstance(parameter, click.Option) else [str(parameter.name).upper()]
        ):
            assert f"`{name}`" in section


def test_reference_lists_every_scenario_setting() -> None:
    described: dict[str, Any] = schema()
    page = reference("scenario-settings")
    names = {
        name
        for part in [described, *described["$defs"].values()]
        for name in part.get("properties", {})
    }
    assert "fanout" in names
    assert {name for name in names - {*TAG_KEYS} if f"\n| `{name}` |" not in page} == set()
    for shape in described["$defs"].values():
        for tag in {*TAG_KEYS} & shape.get("properties", {}).keys():
            assert f"({tag}: {shape['properties'][tag]['const']})\n" in page


def test_reference_lists_every_agent_setting() -> None:
    section = reference("agent-settings")
    options = {parameter.name: parameter.opts[0] for parameter in node_cli.commands["run"].params}
    for name in READERS:
        (row,) = [line for line in section.splitlines() if line.startswith(f"| `{name}` |")]
        if name in FILE_ONLY:
            assert "only in a file" in row
            continue
        assert f"| `{options[name]}`" in row
        (variable,) = re.findall(r"`(PRIOMON_\w+)` \|", row)
        try:
            message = collect_warnings(lambda: load({}, {variable: "::"}), str)[1][name]  # noqa: B023
        except SettingsError as error:
            message = str(error)
        assert f"environment {variable}" in message
        assert "there is no setting" not in message


def test_docs_list_every_route_and_every_metric_key() -> None:
    page = reference("http-api") + reference("metric-definitions")
    paths = {
        re.sub(r":\w+", "", getattr(route, "path", ""))
        for route in fake_app(fake_program(FakeAgent())).routes
    } - {*deprecated.PATHS}
    assert "/v1/nodes" in paths
    assert {
        path
        for path in paths
        if not re.search(rf"^\| `(GET|POST|DELETE) {re.escape(path)}` \|", page, re.MULTILINE)
    } == set()
    assert {key for key in metric_settings.READERS if f"`{key}`" not in page} == set()


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_resolve(page: Path) -> None:
    for target in LINK.findall(page.read_text("utf-8")):
        if target.startswith(("https://", "http://")):
            continue
        path, _, anchor = target.partition("#")
        target_file = page.parent / path if path else page
        assert target_file.exists(), f"{page.name}: {target}"
        if anchor:
            assert anchor in {
                generator.slug(title) for title in HEADING.findall(target_file.read_text("utf-8"))
            }, f"{page.name}: {target}"


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_mentioned_files_and_tests_exist(page: Path) -> None:
    for path, test in SOURCE.findall(page.read_text("utf-8")):
        assert (ROOT / path).exists(), path
        assert not test or f"def {test}(" in (ROOT / path).read_text("utf-8"), f"{path}::{test}"


@pytest.mark.parametrize(
    "picture", sorted(ROOT.glob("docs/pictures/*")), ids=lambda picture: picture.name
)
def test_every_picture_is_used(picture: Path) -> None:
    assert any(f"pictures/{picture.name})" in page.read_text("utf-8") for page in PAGES)


def parse_commands(blocks: list[str]) -> list[list[str]]:
    return [shlex.split(line, comments=True) for line in command_lines(blocks)]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_command_in_the_docs_parses(page: Path) -> None:
    for words in parse_commands(examples(page, "console")):
        for path in re.findall(r"\bscenarios/[\w./-]+", " ".join(words)):
            assert (ROOT / path).exists(), path
        for start in programs(words):
            cli, arguments = CLIS[words[start]], words[start + 1 :]
            if arguments and not arguments[0].startswith("-"):
                assert arguments[0] in cli.commands or arguments[0].endswith(".yaml"), words
            if "--" in arguments:  # the job after it would get --help, and really run
                arguments = arguments[: arguments.index("--")]
            shown = CliRunner().invoke(cli, [*arguments, "--help"])
            assert shown.exit_code == 0, (words, shown.output)


def programs(words: list[str]) -> list[int]:
    """Return the positions at which a command line runs PrioMon, as opposed to naming an image."""
    return [
        i
        for i, word in enumerate(words)
        if word in CLIS and (i == 0 or words[i - 1] in ("-m", "sudo"))
    ]


def prepare_folder(page: Path, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Fill `folder` with the files that the page's examples need, and change into it."""
    (folder / "scenarios").symlink_to(ROOT / "scenarios")
    write_example_files(page, folder)
    monkeypatch.syspath_prepend(folder)  # as `python -m` does
    monkeypatch.chdir(folder)


@pytest.mark.verify
@pytest.mark.parametrize(
    "page",
    [page for page in PAGES if examples(page, "console", only_run=True)],
    ids=lambda page: page.name,
)
def test_runnable_commands_succeed(
    page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    prepare_folder(page, tmp_path, monkeypatch)
    for words in parse_commands(examples(page, "console", only_run=True)):
        (program,) = programs(words)
        monkeypatch.setattr(sys, "argv", words[program:])  # the report quotes the command line
        done = CliRunner().invoke(CLIS[words[program]], words[program + 1 :])
        assert done.exit_code == 0, (words, done.output)


@pytest.mark.verify
@pytest.mark.parametrize(
    "page",
    [page for page in PAGES if examples(page, "python", only_run=True)],
    ids=lambda page: page.name,
)
def test_runnable_python_examples_succeed(
    page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    prepare_folder(page, tmp_path, monkeypatch)
    for text in examples(page, "python", only_run=True):
        monkeypatch.setitem(sys.modules, "example", module := ModuleType("example"))
        exec(compile(text, str(page), "exec"), vars(module))
