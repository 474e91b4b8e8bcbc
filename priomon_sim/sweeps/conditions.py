"""Compiles the condition in `sweep.skip_where`, such as `fanout > 2 and loss < '20%'`.

The condition is evaluated as a Python expression without builtins. Before that, every name is
replaced with a lookup of a varied setting, and everything except numbers, strings, comparisons,
arithmetic and boolean operators is rejected. So a condition cannot reach attributes or functions.
"""

import re
from collections.abc import Callable, Mapping, Sequence

from priomon_core.errors import SettingError
from priomon_sim.scenario.errors import unknown_name_message
from priomon_sim.scenario.units import PlainValue, respell, to_plain_value

KEYWORDS = ("and", "or", "not", "in", "True", "False")
TOKEN = re.compile(r"""'[^']*'|"[^"]*"|(?<![\w.])[A-Za-z_][\w.]*""")  # a string or a name
# All that may remain once the tokens are removed. `**` is excluded because it can take very long.
NUMBERS_AND_OPERATORS = re.compile(r"(?:\*(?!\*)|[\s\d.eE<>=!+/%(),\[\]-])*")
SYNTAX_ERROR = (
    "invalid condition; expected comparisons, arithmetic (+ - * / %), and, or, not, "
    "such as fanout > 2 and loss < '20%'"
)


def compile_condition(
    text: str, paths: Sequence[str]
) -> Callable[[Mapping[str, PlainValue]], bool]:
    """Return a function that evaluates the condition `text` for the values of a point.

    A name in the condition is one of `paths`, or an unambiguous suffix of one. Raises
    `SettingError` for invalid syntax. The function raises it for values that cannot be compared.
    """

    def translate(token: re.Match[str]) -> str:
        word = token[0]
        if word in KEYWORDS:
            return word
        if word[0] in "'\"":
            value, _ = to_plain_value(respell(word[1:-1]))  # '20%' becomes a number
            return repr(value)
        return f"values[{_resolve_path(word, paths)!r}]"

    if not NUMBERS_AND_OPERATORS.fullmatch(TOKEN.sub(" ", text)):
        raise SettingError(SYNTAX_ERROR)
    try:
        code = compile(TOKEN.sub(translate, text).strip(), "skip_where", "eval")
    except SyntaxError, RecursionError, MemoryError:
        raise SettingError(SYNTAX_ERROR) from None

    def evaluate(values: Mapping[str, PlainValue]) -> bool:
        try:
            return bool(eval(code, {"__builtins__": {}, "values": values}))
        except (TypeError, ZeroDivisionError, MemoryError) as error:
            point = ", ".join(f"{path}={value}" for path, value in values.items())
            raise SettingError(f"cannot be evaluated for {point}: {error}") from None

    return evaluate


def _resolve_path(name: str, paths: Sequence[str]) -> str:
    """Return the one path that equals `name` or ends with it. Raises `SettingError`."""
    if name in paths:
        return name
    matches = [path for path in paths if path.endswith(f".{name}")]
    if len(matches) > 1:
        raise SettingError(f"{name!r} is ambiguous; write {' or '.join(matches)}")
    if not matches:
        known = paths if "." in name else sorted({path.rpartition(".")[2] for path in paths})
        raise SettingError(unknown_name_message("setting", name, known))
    return matches[0]
