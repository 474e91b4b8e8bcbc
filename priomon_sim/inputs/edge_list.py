"""Parses edge lists: CSV files, and lines of words as networkx and SNAP write them.

Each line has the names of two nodes. They can be followed by a weight, by a dict of attributes, or
by further columns that a header names. A header can also put the two names into any columns.
"""

import ast
import csv
import re
from collections import defaultdict
from collections.abc import Sequence, Set
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import networkx as nx

from priomon_sim.inputs.cells import (
    NUMBER,
    SEPARATORS,
    SPACES,
    find_decimal_marks,
    normalise_number,
    split_records,
    to_plain_digits,
)
from priomon_sim.inputs.copies import is_stored_input
from priomon_sim.network.topology import EDGE_ROWS, TopologyError

# The names of the two node columns in a header, without case and punctuation.
COLUMN_NAMES = (
    ("source", "target"),
    ("source", "destination"),
    ("from", "to"),
    ("src", "dst"),
    ("src", "dest"),
    ("fromnodeid", "tonodeid"),
    ("node1", "node2"),
    ("nodea", "nodeb"),
    ("id1", "id2"),
    ("u", "v"),
)
# networkx writes a vertex such as (0, 1) unquoted. Without a longest one, the search is quadratic.
WORD = re.compile(r'"[^"]*"|\(.{0,100}?\)(?!\S)|\S+')
NUMBER_START = re.compile(r"[-+.]?\d")
ATTRIBUTES = re.compile(r'((?:[^"{]|"[^"]*")*)(\{.*)')  # a brace outside of quotes
CSV_COMMENT = re.compile(r'(?<!\s)\s+#(?:\s[^"]*)?$')  # the space after it tells it from "Room #1"
# Two names and a number whose comma or space separates no cells, as in a|b|1,5 ms.
BARS_WITH_NUMBER = re.compile(r"(\s*[^|,;\s]+\s*\|){2}\s*[-+]?[\d.,]*\d( ?(m?s|%))?\s*")
NUMPY_TYPE = re.compile(r"\bnp\.\w+(?=\()")  # networkx writes np.float64(0.01)
MAX_TITLE_LINES = 5
MAX_LINE_CHARS = 100_000


class Line(NamedTuple):
    """A line of the file. `attributes` is the dict at its end as text, or "" if it has none."""

    number: int
    text: str
    attributes: str


def parse_edge_list(path: Path, text: str) -> nx.Graph:
    """Parse the `text` of an edge list. Raises `TopologyError`.

    If rows repeat a pair in either direction, the edge has its last value of each attribute. The
    graph's own attribute `EDGE_ROWS` has each row with attributes: its source, target and those.
    """
    is_directed = re.match(r"#\s*Directed graph", text)  # the first line of a SNAP data set
    graph = nx.DiGraph() if is_directed else nx.Graph()
    lines = _drop_title(_read_lines(path, text))
    graph.graph[EDGE_ROWS] = []
    separator, rows = _read_cells(path, lines)
    ends = _find_header(rows)
    header = rows[0] if ends else None
    if header is None and rows and _is_incomplete_header(rows):
        raise TopologyError(
            f"{path}:{lines[0].number}: expected a header that has both source and target, "
            "followed by edges"
        )
    source, target = ends or (0, 1)
    columns = [name.lower() for name in header or ("", "", "weight")]
    marks = find_decimal_marks(
        ["" if column in (source, target) else cell for column, cell in enumerate(cells)]
        for cells in rows
        if len(cells) > 2
    )
    for line, cells in zip(lines, rows, strict=True):
        if cells == header:
            continue
        where = f"{path}:{line.number}"
        if len(cells) <= max(source, target) or not cells[source] or not cells[target]:
            cause = "an edge has an empty end; " * (len(cells) > max(source, target))
            raise TopologyError(f"{where}: {cause}expected the names of two nodes, or a # comment")
        if header is None and any(cells[2:]) and not NUMBER_START.match(cells[2]):
            raise TopologyError(
                f"{where}: found {len(cells)} words, expected the names of two nodes and at most "
                "a weight; name other columns in a header such as source,target,latency"
            )
        attributes: dict[str, Any] = {
            name: _standardise(cell, marks[column], separator)
            for column, (name, cell) in enumerate(zip(columns, cells, strict=False))
            if name and cell and column not in (source, target)
        }
        if line.attributes:
            try:
                attributes.update(ast.literal_eval(NUMPY_TYPE.sub("", line.attributes)))
            except ValueError, SyntaxError, TypeError, RecursionError, MemoryError:
                raise TopologyError(
                    f"{where}: expected edge attributes such as {{'latency': '20 ms'}}"
                ) from None
        row = cells[source], cells[target], attributes
        graph.graph[EDGE_ROWS] += [row] if attributes else []
        graph.add_edges_from([row])
    return graph


def _read_cells(path: Path, lines: Sequence[Line]) -> tuple[str, list[list[str]]]:
    """Return the separator that most lines have, and the cells of each line."""
    for line in lines:
        if line.text.count('"') % 2:
            raise TopologyError(
                f"{path}:{line.number}: a quote is not closed; expected each edge on one line"
            )
    texts = [line.text for line in lines]
    separator = _find_separator(texts)
    try:
        if _has_bars(texts, separator):
            separator = "|"
        return separator, _split_lines(texts, separator)
    except csv.Error as error:
        raise TopologyError(f"{path}: not an edge list: {error}") from None


def _standardise(cell: str, column_mark: str, separator: str) -> str:
    """Rewrite a number such as `1.234,5 ms` as in a scenario. A single point is always decimal."""
    if match := NUMBER.fullmatch(normalise_number(cell)):
        digits, rest = match[1], match.string[match.end(1) :]
        if "," not in digits and digits.count(".") < 2:
            return digits + rest
        with suppress(ValueError):  # this matters only if the attribute is used, which reports it
            return to_plain_digits(digits, column_mark, separator) + rest
    return cell


def _read_lines(path: Path, text: str) -> list[Line]:
    """Return the lines that are neither empty nor comments."""
    lines = []
    for number, line in enumerate(text.splitlines(), 1):
        content = line.lstrip(SEPARATORS + ' "')
        if content and not line.lstrip().startswith(("#", "%", "sep=")):
            if len(line) > MAX_LINE_CHARS and not is_stored_input(path):
                raise TopologyError(
                    f"{path}:{number}: found a line of more than {MAX_LINE_CHARS:,} characters, "
                    "which is the limit; expected each edge on one line"
                )
            line = CSV_COMMENT.sub("", line)
            match = ATTRIBUTES.fullmatch(line) if "{" in line else None
            lines.append(Line(number, *match.groups()) if match else Line(number, line, ""))
    return lines


def _drop_title(lines: list[Line]) -> list[Line]:
    """Remove the lines of one cell that a spreadsheet has above its header."""
    for separator in SEPARATORS:
        for count, line in enumerate(lines[: MAX_TITLE_LINES + 1]):
            cells = [cell for cell in line.text.split(separator) if cell]
            if len(cells) > 1:
                if _find_node_columns(cells):
                    return lines[count:]
                break
    return lines


def _split_lines(texts: Sequence[str], separator: str) -> list[list[str]]:
    if separator == SPACES:
        names = _find_names_with_hashes(texts)
        return [_split_words(text, names) for text in texts]
    if separator == "\t" and any(re.match(r"\t*[^\t]+\t\t+\S", text) for text in texts):
        texts = [re.sub(r"\t+", "\t", text.strip()) for text in texts]  # aligned columns
    # One reader per line keeps a stray quote from swallowing the following lines.
    return [next(split_records([text], separator), (0, []))[1] for text in texts]


def _find_separator(texts: Sequence[str]) -> str:
    unquoted = [re.sub(r'"[^"]*"', "name", text).strip() for text in texts]

    def is_common(pattern: str) -> bool:
        return 2 * sum(bool(re.search(pattern, text)) for text in unquoted) > len(texts)

    if is_common(r"^[^\t]*[^\t,;]\t"):
        return "\t"
    if all(_is_pair_of_words(_split_words(text)) for text in unquoted):
        return SPACES
    if not re.search("[;,|]", unquoted[0]) and _find_node_columns(_split_words(unquoted[0])):
        return SPACES  # the header shows that the commas of the other lines are decimal marks
    return next((mark for mark in ";," if is_common(mark)), SPACES)


def _has_bars(texts: Sequence[str], other: str) -> bool:
    """Return whether bars separate the cells. They are part of the names if `other` also fits."""
    if not texts or not all("|" in text for text in texts):
        return False
    if all(map(BARS_WITH_NUMBER.fullmatch, texts)):
        return True
    return any(
        len(cells) < 2
        or cells[0].endswith("|")
        or cells[1] == "|"
        or (any(cells[2:]) and not NUMBER_START.match(cells[2]))
        for cells in _split_lines(texts, other)
    )


def _find_names_with_hashes(texts: Sequence[str]) -> set[str]:
    """Return the second words that are a name such as `rack#1`, and not `name#comment`."""
    if not any("#" in text for text in texts):
        return set()
    rows = [words for words in map(WORD.findall, texts) if len(words) > 1]
    plain_names = {word for words in rows for word in words[:2] if "#" not in word}
    # The first word of a line is always a whole name.
    known_stems = {words[0].partition("#")[0] for words in rows if "#" in words[0]}
    names = set()
    edges_by_stem = defaultdict(set)
    for first, second, *rest in rows:
        stem, _, suffix = second.partition("#")
        is_sentence = rest and not (NUMBER_START.match(rest[0]) or rest[0].startswith("#"))
        if stem in known_stems:
            names.add(second)
        elif stem and suffix and stem not in plain_names and not is_sentence:
            edges_by_stem[stem].add((first, suffix))
    for stem, edges in edges_by_stem.items():
        firsts, suffixes = map(set, zip(*edges, strict=True))
        would_repeat_an_edge = len(firsts) < len(edges)
        if known_stems or would_repeat_an_edge:
            names |= {f"{stem}#{suffix}" for suffix in suffixes}
    return names


def _split_words(text: str, names: Set[str] = frozenset()) -> list[str]:
    """Split a line at whitespace. After the first word, a # outside of `names` starts a comment."""
    words = WORD.findall(text)
    for index, word in enumerate(words):
        if index and "#" in word and word not in names and not word.startswith('"'):
            words[index:] = filter(None, [word.partition("#")[0]])
            break
    return [word.strip('"') for word in words]


def _is_pair_of_words(words: Sequence[str]) -> bool:
    """Return whether any commas are part of two names, as in `0,0 0,1` but not in `a, b`."""
    if len(words) < 2 or not all(map(NUMBER_START.match, words[2:])):
        return False
    a, b = words[:2]
    return all(a.count(mark) == b.count(mark) and not a.endswith(mark) for mark in ",;")


def _find_node_columns(cells: Sequence[str]) -> tuple[int, int] | None:
    """Return the columns of the two nodes, if the cells could be a header."""
    keys = [re.sub(r"[^a-z0-9]", "", cell.lower()) for cell in cells]
    for source, target in COLUMN_NAMES:
        if source in keys and target in keys:
            return keys.index(source), keys.index(target)
    return None


def _is_incomplete_header(rows: Sequence[Sequence[str]]) -> bool:
    """Return whether the first row looks like a header, such as `source,latency`."""
    names = {cell for cell in rows[0] if cell.lower() in ("source", "target")}
    has_attribute = not {"latency", "loss", "bandwidth", "weight"}.isdisjoint(rows[0])
    return bool(names) and has_attribute and all(map(names.isdisjoint, rows[1:]))


def _find_header(rows: Sequence[Sequence[str]]) -> tuple[int, int] | None:
    """Return the columns of the two nodes if the first row is a header, and otherwise None.

    A row such as `node1,node2` is an edge if its names occur in other edges too.
    """
    ends = _find_node_columns(rows[0]) if len(rows) > 1 else None
    if ends is None:
        return None
    names = {rows[0][column] for column in ends}
    is_edge = any(row != rows[0] and not names.isdisjoint(row[:2]) for row in rows)
    return None if is_edge and names != {"source", "target"} else ends
