"""List the public interfaces of the installed release.

`python offer.py SOURCE` prints them as JSON, where SOURCE is the release's source tree. make.py
runs this with a release's own interpreter, and test_names.py runs it on the current code.
"""

from __future__ import annotations

import ast
import json
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPResponse
from importlib import import_module
from importlib.metadata import distribution
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import click

PROGRAMS = ("priomon", "priomon_node", "priomon_sim", "priomon_lab")
PATH = re.compile(r"`(GET|POST|PUT|DELETE) (/[^`\s]*)`")
# Kubernetes sets the PRIOMON_SERVICE_* variables.
VARIABLE = re.compile(r"\bPRIOMON_(?!SERVICE_)[A-Z_]*[A-Z]\b")
CODE = re.compile(r"^```python(?: run)?\n(.*?)^```$", re.MULTILINE | re.DOTALL)

TIMEOUT_SECONDS = 60.0

Json = dict[str, Any]


def program(package: str) -> click.Group:
    """Return the command group that `python -m package` runs."""
    # Importing it would run the program, so parse it to find where `main` comes from.
    spec = find_spec(f"{package}.__main__")
    assert spec and spec.origin
    tree = ast.parse(Path(spec.origin).read_text("utf-8"))
    (module,) = {
        node.module
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom) and node.names[0].name == "main"
    }
    main: click.Group = import_module(str(module)).main
    return main


def options(command: click.Command) -> list[str]:
    """Return the names of a command's options."""
    found = (item for item in command.params if isinstance(item, click.Option))
    return sorted({name for option in found for name in (*option.opts, *option.secondary_opts)})


def commands() -> dict[str, list[str]]:
    """Return the options of each command, keyed by its full name, such as "priomon_node run"."""

    def walk(words: str, command: click.Command) -> Iterator[tuple[str, list[str]]]:
        yield words, options(command)
        if isinstance(command, click.Group):
            context = click.Context(command)
            for name in command.list_commands(context):
                inner = command.get_command(context, name)
                assert inner is not None
                yield from walk(f"{words} {name}", inner)

    return {
        words: found for package in PROGRAMS for words, found in walk(package, program(package))
    }


def scenario_keys(schema: Json) -> list[str]:
    """Return all scenario keys, as in `network.loss[kind=bernoulli].rate` or `strategy=tree`."""
    definitions = schema["$defs"]

    def walk(part: Json, path: str, inside: tuple[str, ...]) -> Iterator[str]:
        if "$ref" in part:
            name = part["$ref"].rpartition("/")[2]
            if name not in inside:
                yield from walk(definitions[name], path, (*inside, name))
        for choice in (*part.get("anyOf", ()), *part.get("oneOf", ()), *part.get("allOf", ())):
            yield from walk(choice, path, inside)
        yield from (f"{path}={word}" for word in part.get("enum", ()))
        if "items" in part:
            yield from walk(part["items"], f"{path}[]", inside)
        if isinstance(part.get("additionalProperties"), dict):
            yield from walk(part["additionalProperties"], f"{path}.*", inside)
        properties = part.get("properties", {})
        fixed = [f"{key}={inner['const']}" for key, inner in properties.items() if "const" in inner]
        place = f"{path}[{','.join(fixed)}]" if fixed else path
        for key, inner in properties.items():
            if "const" not in inner:
                yield f"{place}.{key}"
                yield from walk(inner, f"{place}.{key}", inside)

    return sorted({key.lstrip(".") for key in walk(schema, "", ())})


def measures() -> list[str]:
    """Return the measures that a goal can name."""
    from priomon_sim.scenario.document import load
    from priomon_sim.sweeps.goals import available_measures as known

    return sorted(known(load(Path(__file__).with_name("scenario.yaml"), [])))


def python_names(source: Path) -> dict[str, list[str]]:
    """Return the Python names that docs and examples use, with their keyword arguments."""
    found: dict[str, set[str]] = {}
    for code in _examples(source):
        tree, known = ast.parse(code), dict[str, str]()
        for node in ast.walk(tree):
            if isinstance(node, ast.Import):
                known |= {
                    each.asname or each.name: each.name
                    for each in node.names
                    if each.name.startswith("priomon")
                }
            elif isinstance(node, ast.ImportFrom) and (node.module or "").startswith("priomon"):
                known |= {
                    each.asname or each.name: f"{node.module}.{each.name}" for each in node.names
                }
        found |= {name: found.get(name, set()) for name in known.values()}
        for node in ast.walk(tree):
            called = node.func if isinstance(node, ast.Call) else node
            if (
                isinstance(called, ast.Attribute)
                and isinstance(called.value, ast.Name)
                and called.value.id in known
            ):
                name = f"{known[called.value.id]}.{called.attr}"
            elif isinstance(called, ast.Name) and called.id in known:
                name = known[called.id]
            else:
                continue
            arguments = found.setdefault(name, set())
            if isinstance(node, ast.Call):
                arguments |= {each.arg for each in node.keywords if each.arg}
    return {name: sorted(arguments) for name, arguments in sorted(found.items())}


def public_names(source: Path) -> dict[str, list[str]]:
    """Return the names that the API reference lists, by module."""
    page = (source / "docs/reference/api.md").read_text("utf-8")
    sections = re.findall(r"^## `(.+?)`$(.*?)(?=^## )", page, re.M | re.S)
    return {name: sorted(re.findall(r"^\| `(\w+)`", text, re.M)) for name, text in sections}


def _examples(source: Path) -> Iterator[str]:
    for page in source.glob("docs/**/*.md"):
        yield from CODE.findall(page.read_text("utf-8"))
    for file in source.glob("examples/*.py"):
        yield file.read_text("utf-8")
    for file in source.glob("examples/*.ipynb"):
        cells = [
            cell
            for cell in json.loads(file.read_text("utf-8"))["cells"]
            if cell["cell_type"] == "code"
        ]
        yield "\n".join("".join(cell["source"]) for cell in cells)


def keys_of(answer: Any, path: str = "") -> Iterator[str]:
    """Yield the key paths of a JSON value, such as `nodes[].metrics.cpu.value`.

    Metrics differ between machines, so only the keys of `cpu` are listed.
    """
    if isinstance(answer, list):
        for entry in answer:
            yield from keys_of(entry, f"{path}[]")
    elif isinstance(answer, Mapping):
        for key, inner in answer.items():
            if "cpu" not in answer or key == "cpu":
                yield f"{path}.{key}".lstrip(".")
                yield from keys_of(inner, f"{path}.{key}".lstrip("."))


def answers(http: str, node: str, paths: Iterable[str]) -> dict[str, list[str]]:
    """Return the keys of the JSON response to each GET route, with `node` for `{name}`."""
    found = {}
    for path in paths:
        method, _, place = path.partition(" ")
        if method == "GET":
            with got(http, place.replace("{name}", node)) as answer:
                kind = answer.headers["content-type"] or ""
                if kind.startswith("application/json"):
                    found[path] = sorted({*keys_of(json.load(answer))})
                elif kind.startswith("text/event-stream"):
                    found[path] = sorted({*keys_of(next(events(answer)))})
    return found


HEADERS: dict[str, dict[str, str]] = {}
"""The credentials for each agent that has been started, by its HTTP address."""


@contextmanager
def got(http: str, path: str) -> Iterator[HTTPResponse]:
    """Yield an agent's response to a GET request."""
    with closing(HTTPConnection(http, timeout=TIMEOUT_SECONDS)) as connection:
        connection.request("GET", path, headers=HEADERS.get(http, {}))
        yield connection.getresponse()


def events(stream: Iterable[bytes]) -> Iterator[Json]:
    """Yield server-sent events as {kind: data}."""
    kind = ""
    for line in stream:
        field, _, content = line.decode().rstrip("\n").partition(": ")
        if field == "event":
            kind = content
        elif field == "data":
            yield {kind: json.loads(content)}


def series_of(page: str) -> dict[str, list[str]]:
    """Return PrioMon's series in a Prometheus exposition, with their label names."""
    found: dict[str, set[str]] = {}
    for name, labels in re.findall(r"^(priomon_\w+)(?:\{(.*)\})? ", page, re.MULTILINE):
        found.setdefault(name, set()).update(re.findall(r'(\w+)="', labels))
    return {name: sorted(labels) for name, labels in sorted(found.items())}


def offer(source: Path) -> Json:
    """Return the interfaces that can be listed without running an agent."""
    from priomon_node.settings.agent import READERS

    pages = [
        page.read_text("utf-8")
        for page in sorted(source.glob("docs/**/*.md"))
        if page.stem != "orchestrator"
    ]
    package = distribution("priomon")
    return {
        "commands": sorted(
            item.name for item in package.entry_points if item.group == "console_scripts"
        ),
        "extras": sorted(package.metadata.get_all("Provides-Extra") or ()),
        "verbs": commands(),
        "variables": sorted(_found(VARIABLE, pages)),
        "settings": sorted(READERS),
        "paths": sorted(f"{method} {path}" for method, path in _found(PATH, pages)),
        "scenario": scenario_keys(
            json.loads((source / "scenarios/schema.json").read_text("utf-8"))
        ),
        "measures": measures(),
        "python": python_names(source),
    }


def _found(pattern: re.Pattern[str], pages: Iterable[str]) -> set[Any]:
    return {match for page in pages for match in pattern.findall(page)}


if __name__ == "__main__":
    json.dump(offer(Path(sys.argv[1])), sys.stdout)
