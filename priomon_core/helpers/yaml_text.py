"""The YAML syntax that scenarios and agents share. Import it late: most agents need no YAML."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import yaml

# The numbers of YAML 1.2. PyYAML writes YAML 1.1, and so would not quote the strings 1e3 and 09.
NUMBER = re.compile(r"([-+]?(\.[0-9]+|[0-9]+\.?[0-9]*)([eE][-+]?[0-9]+)?|0o[0-7]+)$")
# Clearer replacements for the PyYAML errors that contain these substrings.
SYNTAX_HINTS = {
    "\\t": "found a tab; indent with spaces",
    "or '}', but got '['": (
        "found a bracket after a key; put a colon before a list, "
        "and write a path such as faults[0].at as faults.0.at"
    ),
    "mapping values": (
        "found a second colon; put a space after a key's colon (nodes: 10), "
        "and quote text that contains a colon"
    ),
}
KEY_BEFORE_NO_BREAK_SPACE = re.compile(
    r"^(?:[ -]*[\w.-]+:| *)[\N{NO-BREAK SPACE}\N{NARROW NO-BREAK SPACE}]", re.MULTILINE
)
NO_BREAK_SPACE = (
    "found a no-break space, as in text copied from a web page; replace it with an ordinary space"
)


class YamlError(ValueError):
    """A text is not YAML. The problem starts at the character `offset`."""

    def __init__(self, message: str, text: str, offset: int = 0) -> None:
        super().__init__(message)
        self.line = text.count("\n", 0, offset) + 1
        self.column = offset - text.rfind("\n", 0, offset)


class Dumper(yaml.SafeDumper):
    """Also quotes the strings that only YAML 1.2 takes for numbers."""


class _FastDumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
    """The same with libyaml, if PyYAML has it. It folds long lines in other places."""


for _dumper in (Dumper, _FastDumper):
    _dumper.add_implicit_resolver("tag:yaml.org,2002:float", NUMBER, None)


def format_yaml(settings: Mapping[str, Any]) -> str:
    """Return settings as YAML, in their own order."""
    return yaml.dump(dict(settings), Dumper=_FastDumper, sort_keys=False, allow_unicode=True)


def compose(text: str, loader: Any) -> yaml.Node | None:
    """Return the node graph of a document, or None if it is empty. Raises `YamlError`."""
    try:
        root: yaml.Node | None = yaml.compose(text, loader)
    except yaml.MarkedYAMLError as error:
        if match := KEY_BEFORE_NO_BREAK_SPACE.search(text):
            raise YamlError(NO_BREAK_SPACE, text, match.end() - 1) from None
        message = str(error.problem)
        message = next((hint for sign, hint in SYNTAX_HINTS.items() if sign in message), message)
        raise YamlError(message, text, getattr(error.problem_mark, "index", 0)) from None
    except yaml.reader.ReaderError as error:
        message = f"the character {text[error.position]!r} is not allowed"
        raise YamlError(message, text, error.position) from None
    except RecursionError:
        raise YamlError("lists or mappings are nested too deeply", text) from None
    except (ValueError, OverflowError):  # PyYAML passes an escape like "\UFFFFFFFF" to chr()
        raise YamlError("an escape sequence is not a valid character", text) from None
    return root
