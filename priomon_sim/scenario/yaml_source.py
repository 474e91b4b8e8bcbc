"""YAML read strictly, with the place of every key and value.

PyYAML follows YAML 1.1, where `no` is false, `1e-3` is text, `010` is eight, `1:30` is ninety and
the second of two equal keys wins in silence. Here scalars follow the core schema of YAML 1.2 and
equal keys are refused. Values are built from PyYAML's node graph, because only nodes know their
line and column.
"""

from __future__ import annotations

import math
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from priomon_sim.scenario.errors import Problem, ScenarioError, describe_value

MAX_VALUES = 100_000  # a few nested aliases can stand for billions of values
TAG_PREFIX = "tag:yaml.org,2002:"
PLAIN_TAG = "plain"  # our tag for a scalar without quotes or tag: what it is depends on its text
MAX_FILE_BYTES = 4_000_000  # bytes; a scenario is text that a person wrote

INTEGER = re.compile(r"[-+]?[0-9]{1,300}")
OCTAL_OR_HEX = re.compile(r"0o[0-7]{1,300}|0x[0-9a-fA-F]{1,300}")
FLOAT = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
KEYWORDS = {
    "true": True,
    "false": False,
    "null": None,
    "~": None,
    "": None,
    ".inf": math.inf,
    "-.inf": -math.inf,
    ".nan": math.nan,
}

Step = str | int
YamlPath = tuple[Step, ...]


@dataclass(frozen=True, slots=True)
class Location:
    """Where something was written; line 0 means outside of any file."""

    file: str
    line: int = 0
    column: int = 0

    def problem(self, path: YamlPath, message: str) -> Problem:
        """A problem at this place."""
        return Problem(self.file, self.line, self.column, format_path(path), message)

    def error(self, message: str) -> ScenarioError:
        """The error for a problem at this place that belongs to no setting."""
        return ScenarioError([self.problem((), message)])


class UntrustedText(str):
    """Text of a setting from somebody who may choose no files, such as a visitor of the
    orchestrator's pages.
    """


@dataclass(slots=True)
class Source:
    """A document as plain dicts, lists and scalars, and the places of its keys and values by path."""

    data: dict[str, Any]
    keys: dict[YamlPath, Location] = field(default_factory=dict)
    values: dict[YamlPath, Location] = field(default_factory=dict)

    def location_of(self, path: YamlPath, *, key: bool = False) -> Location:
        """The place of the value (or of the key) at `path`, or of the nearest thing around it."""
        if key and path in self.keys:
            return self.keys[path]
        while path not in self.values:
            path = path[:-1]
        return self.values[path]

    def override(self, name: str, text: str, trusted: bool = True) -> None:
        """Put the YAML value `text` at the dotted path `name`, as `--set` does. Raises
        `ScenarioError`.

        Unless it is `trusted`, a value that names a file will be refused.
        """
        place = Location(f"--set {name}")
        path = tuple(name.split("."))
        if not all(path):
            raise place.error("expected keys joined by dots, such as gossip.fanout=3")
        try:
            value = _Builder(place.file, str if trusted else UntrustedText).document(text)
        except ScenarioError as error:
            raise ScenarioError(
                place.problem((), problem.message) for problem in error.problems
            ) from None
        self.put(path, value, place, place)

    def put(self, path: tuple[str, ...], value: Any, key: Location, place: Location) -> None:
        """Put `value`, written at `place`, under a key written at `key`; elements of lists go by
        their numbers, from 0 on.

        Raises `ScenarioError` if something else is in its way.
        """
        here: Any = self.data
        steps: list[Step] = []
        for depth, name in enumerate(path, 1):
            if isinstance(here, list) and not (name.isdecimal() and int(name) < len(here)):
                raise key.error(
                    f"{format_path(tuple(steps))} has {len(here)} elements, "
                    "expected the number of one, from 0"
                )
            if not isinstance(here, (dict, list)):
                raise key.error(
                    f"{format_path(tuple(steps))} is {describe_value(here)}, which holds no keys; "
                    "set the whole of it"
                )
            steps.append(int(name) if isinstance(here, list) else name)
            if depth < len(path):
                here = here.setdefault(name, {}) if isinstance(here, dict) else here[int(name)]
        here[steps[-1]] = value
        whole = tuple(steps)
        for places in (self.keys, self.values):
            for old in [old for old in places if old[: len(whole)] == whole]:
                del places[old]
        self.keys[whole] = key
        self.values[whole] = place


def format_path(path: YamlPath) -> str:
    """`network.links[2].loss`."""
    return "".join(
        f"[{step}]" if isinstance(step, int) else f".{step}" for step in path
    ).removeprefix(".")


def read_yaml(path: Path) -> Source:
    """The one mapping that the YAML file at `path` holds. Raises `ScenarioError`."""
    start = Location(str(path), 1, 1)
    try:
        with path.open("rb") as file:
            raw = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        reason = (error.strerror or str(error)).lower()
        raise Location(str(path)).error(f"cannot be read: {reason}; expected a YAML file") from None
    if len(raw) > MAX_FILE_BYTES:
        raise start.error(f"found more than {MAX_FILE_BYTES} bytes, expected a scenario in YAML")
    try:
        text = raw.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        before = raw[: error.start]
        line, column = before.count(b"\n") + 1, error.start - before.rfind(b"\n")
        message = (
            f"found byte 0x{raw[error.start]:02x}, which is not UTF-8 text; "
            "expected a scenario in YAML"
        )
        raise Location(str(path), line, column).error(message) from None
    builder = _Builder(str(path))
    data = builder.document(text)
    if () not in builder.values:
        raise start.error(
            "the file is empty, expected a scenario with at least nodes, duration and workload"
        )
    if not isinstance(data, dict):
        place = builder.values[()]
        raise place.error(
            f"found {describe_value(data)} at the top, expected a mapping such as 'nodes: 50'"
        )
    # Where people keep what they use in several places.
    for name in [name for name in data if name.startswith("x-")]:
        del data[name]
        for places in (builder.keys, builder.values):
            for inner in [inner for inner in places if inner[:1] == (name,)]:
                del places[inner]
    return Source(data, builder.keys, builder.values)


class _Loader(yaml.SafeLoader):
    """Composes nodes; leaves it to `parse_scalar` what a plain one means."""

    def resolve(self, kind: Any, value: Any, implicit: Any) -> str:
        if kind is yaml.ScalarNode:
            return PLAIN_TAG if implicit[0] else f"{TAG_PREFIX}str"
        return f"{TAG_PREFIX}seq" if kind is yaml.SequenceNode else f"{TAG_PREFIX}map"


def parse_scalar(text: str) -> bool | int | float | str | None:
    """What a plain scalar means by the core schema of YAML 1.2; unlike there, `True` and `NULL` are
    text.
    """
    if text in KEYWORDS:
        return KEYWORDS[text]
    if INTEGER.fullmatch(text):
        return int(text)
    if OCTAL_OR_HEX.fullmatch(text):
        return int(text, 0)
    return float(text) if FLOAT.fullmatch(text) else text


SYNTAX_HINTS = {
    "\\t": "found a tab; indent with blanks",
    "mapping values": (
        "found a second colon; write a blank behind the first (nodes: 10), "
        "and quotes around text with colons"
    ),
}
"""What errors say instead of the words of PyYAML with these signs."""

KEY_BEFORE_NO_BREAK_SPACE = re.compile(
    r"^(?:[ -]*[\w.-]+:| *)[\N{NO-BREAK SPACE}\N{NARROW NO-BREAK SPACE}]", re.MULTILINE
)
NO_BREAK_SPACE = (
    "found a no-break space, as in text copied from a web page; replace it with an ordinary space"
)


def _merges(key: yaml.Node) -> bool:
    return bool(key.tag == PLAIN_TAG and key.value == "<<")


class _Builder:
    """Turns the node graph of one document into values, and notes where each came from.

    Text becomes a `text_type`.
    """

    def __init__(self, file: str, text_type: type[str] = str) -> None:
        self.keys: dict[YamlPath, Location] = {}
        self.values: dict[YamlPath, Location] = {}
        self._file = file
        self._text_type = text_type
        self._problems: list[Problem] = []
        # The collections that hold the current node, to notice one that holds itself.
        self._around: set[int] = set()
        self._nodes = 0

    def document(self, text: str) -> Any:
        """The value of the only document in `text`; no place is noted if there is none.

        Raises `ScenarioError`.
        """
        try:
            node = _Loader(text).get_single_node()
        except yaml.MarkedYAMLError as error:
            mark, problem = error.problem_mark, str(error.problem)
            for sign, said in SYNTAX_HINTS.items():
                problem = said if sign in problem else problem
            if no_break := KEY_BEFORE_NO_BREAK_SPACE.search(text):
                before = text[: no_break.end() - 1].split("\n")
                raise self._not_yaml(len(before) - 1, len(before[-1]), NO_BREAK_SPACE) from None
            raise self._not_yaml(
                mark.line if mark else 0, mark.column if mark else 0, problem
            ) from None
        except yaml.reader.ReaderError as error:
            lines = text[: error.position].split("\n")
            message = f"the character {text[error.position]!r} is not allowed"
            raise self._not_yaml(len(lines) - 1, len(lines[-1]), message) from None
        except RecursionError:
            raise self._not_yaml(0, 0, "too many collections inside each other") from None
        except (ValueError, OverflowError):
            # PyYAML lets an escape such as "\UFFFFFFFF" through to chr().
            raise self._not_yaml(
                0, 0, "an escape in double quotes stands for no character"
            ) from None
        data = None if node is None else self._value(node, ())
        if self._problems:
            raise ScenarioError(self._problems)
        return data

    def _not_yaml(self, line: int, column: int, message: str) -> ScenarioError:
        """The error for a place as PyYAML counts it, from 0."""
        return Location(self._file, line + 1, column + 1).error(f"not YAML: {message}")

    def _refused(self, node: yaml.Node, path: YamlPath, message: str) -> ScenarioError:
        return ScenarioError([*self._problems, self._place(node).problem(path, message)])

    def _place(self, node: yaml.Node) -> Location:
        return Location(self._file, node.start_mark.line + 1, node.start_mark.column + 1)

    def _value(self, node: yaml.Node, path: YamlPath) -> Any:
        self._nodes += 1
        if self._nodes > MAX_VALUES:
            raise self._refused(
                node,
                path,
                (
                    f"found more than {MAX_VALUES} values, expected fewer (do aliases repeat each "
                    "other?)"
                ),
            )
        self.values[path] = self._place(node)
        if isinstance(node, yaml.ScalarNode):
            if node.tag not in (PLAIN_TAG, f"{TAG_PREFIX}str"):
                raise self._refused(
                    node,
                    path,
                    f"found the tag {node.tag.replace(TAG_PREFIX, '!!')}, expected a plain value",
                )
            value = parse_scalar(node.value) if node.tag == PLAIN_TAG else node.value
            return self._text_type(value) if isinstance(value, str) else value
        if node.tag not in (f"{TAG_PREFIX}map", f"{TAG_PREFIX}seq"):
            raise self._refused(
                node,
                path,
                (
                    f"found the tag {node.tag.replace(TAG_PREFIX, '!!')}, "
                    "expected a plain mapping or list"
                ),
            )
        if id(node) in self._around:
            raise self._refused(
                node, path, "found an alias to a value that holds it, expected no cycles"
            )
        self._around.add(id(node))
        built: Any
        if isinstance(node, yaml.MappingNode):
            built = self._mapping(node, path)
        else:
            built = [self._value(item, (*path, index)) for index, item in enumerate(node.value)]
        self._around.remove(id(node))
        return built

    def _mapping(self, node: yaml.MappingNode, path: YamlPath) -> dict[str, Any]:
        merged = [value for key, value in node.value if _merges(key)]
        built: dict[str, Any] = {}
        for value in merged:
            # Of several merged mappings the first wins, so it is laid down last.
            for source in (
                reversed(value.value) if isinstance(value, yaml.SequenceNode) else [value]
            ):
                if not isinstance(source, yaml.MappingNode):
                    raise self._refused(
                        source,
                        path,
                        (
                            "found a value that is no mapping after '<<', "
                            "expected one or a list of them"
                        ),
                    )
                built |= self._value(source, path)
        self.values[path] = self._place(node)
        first: dict[str, Location] = {}
        for key, value in node.value:
            if _merges(key):
                continue
            if not isinstance(key, yaml.ScalarNode):
                raise self._refused(key, path, "found a list or a mapping as a key, expected text")
            place, inner = self._place(key), (*path, key.value)
            if key.value in first:
                there = first[key.value]
                message = (
                    f"found this key twice (first at line {there.line}, column {there.column}), "
                    "expected it once"
                )
                self._problems.append(place.problem(inner, message))
                continue
            first[key.value] = self.keys[inner] = place
            built[key.value] = self._value(value, inner)
        return built
