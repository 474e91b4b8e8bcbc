"""Draws a seeded sample of small faults in source files, with Cosmic Ray's mutation operators."""

from __future__ import annotations

import ast
import difflib
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from hashlib import sha256
from pathlib import Path
from random import Random

import parso
from cosmic_ray.ast import ast_nodes
from cosmic_ray.mutating import mutate_code
from cosmic_ray.operators.operator import Operator
from cosmic_ray.operators.provider import OperatorProvider
from parso.tree import NodeOrLeaf

# Mistakes that a programmer could make. Most other operators, such as one that replaces `+` with
# `<<`, give code that fails as soon as it runs.
ARITHMETIC = "Add_Sub Sub_Add Mul_Div Div_Mul FloorDiv_Mul Mod_FloorDiv BitOr_BitAnd BitAnd_BitOr"
COMPARISONS = "Eq_NotEq NotEq_Eq Lt_LtE LtE_Lt Gt_GtE GtE_Gt Lt_Gt Gt_Lt LtE_GtE GtE_LtE"
OPERATOR_NAMES = (
    *(f"ReplaceBinaryOperator_{pair}" for pair in ARITHMETIC.split()),
    *(f"ReplaceComparisonOperator_{pair}" for pair in COMPARISONS.split()),
    "ReplaceComparisonOperator_Is_IsNot",
    "ReplaceUnaryOperator_Delete_Not",
    "ReplaceUnaryOperator_Delete_USub",
    "AddNot",
    "ReplaceTrueWithFalse",
    "ReplaceFalseWithTrue",
    "ReplaceAndWithOr",
    "ReplaceOrWithAnd",
    "ReplaceBreakWithContinue",
    "ReplaceContinueWithBreak",
    "NumberReplacer",
    "ZeroIterationForLoop",
)


class DeleteStatement(Operator):
    """Replaces a call, a `raise`, a `del` or an update of existing state with `pass`."""

    def mutation_positions(self, node):
        if node.type == "simple_stmt" and _has_only_side_effects(node.children[0]):
            yield node.start_pos, node.end_pos

    def mutate(self, node, index):
        return parso.parse(f"{node.get_first_leaf().prefix}pass\n")

    @classmethod
    def examples(cls):
        return ()


def _has_only_side_effects(statement: NodeOrLeaf) -> bool:
    if statement.type == "expr_stmt":
        target, sign = statement.children[:2]
        return sign.type == "operator" and (sign.value != "=" or target.type == "atom_expr")
    return statement.type in ("atom_expr", "raise_stmt", "del_stmt")


OPERATORS = (*(OperatorProvider()[name]() for name in OPERATOR_NAMES), DeleteStatement())


@dataclass(frozen=True)
class Fault:
    """A change to one line. Its `name` stays the same while the text of that line does."""

    name: str
    path: Path
    line: int
    original: str
    mutated: str

    def diff(self) -> str:
        """Return the fault as a patch for `git apply`."""
        versions = self.original.splitlines(True), self.mutated.splitlines(True)
        return "".join(difflib.unified_diff(*versions, f"a/{self.path}", f"b/{self.path}"))

    def context(self) -> str:
        """Return the source of the function that has the fault, or else of the statement."""
        enclosing = [
            node
            for node in ast.walk(ast.parse(self.original))
            if isinstance(node, ast.stmt) and _first_line(node) <= self.line <= node.end_lineno
        ]
        functions = [n for n in enclosing if isinstance(n, ast.FunctionDef | ast.AsyncFunctionDef)]
        node = functions[0] if functions else enclosing[-1]
        return "\n".join(self.original.splitlines()[_first_line(node) - 1 : node.end_lineno])


def _first_line(node: ast.stmt) -> int:
    return min(part.lineno for part in (node, *getattr(node, "decorator_list", ())))


def draw_faults(sources: dict[Path, str], seed: int, names: Iterable[str] = ()) -> Iterator[Fault]:
    """Yield one fault for each line that can have one, in random order, or only those in `names`.

    The order comes from a hash of the seed and each line's text. A seed therefore gives nearly the
    same sample after the code has been edited.
    """
    lines = []
    for path, source in sources.items():
        repeats = Counter[str]()
        for number, text in enumerate(map(str.strip, source.splitlines()), 1):
            repeats[text] += 1
            key = f"{seed} {path.as_posix()} {text} {repeats[text]}"
            lines.append((sha256(key.encode()).hexdigest(), path, number))
    for digest, path, number in sorted(lines):
        name = digest[-6:]
        if names and name not in names:
            continue
        if choices := _find_mutations(sources[path]).get(number):
            mutated = mutate_code(sources[path], *Random(digest).choice(choices))
            if _is_valid(mutated):
                yield Fault(name, path, number, sources[path], mutated)


def _is_valid(source: str) -> bool:
    try:
        ast.parse(source)
    except SyntaxError:  # such as `if not x := y`
        return False
    return True


@cache
def _find_mutations(source: str) -> dict[int, list[tuple[Operator, int]]]:
    """Return the possible mutations of each line, as arguments for `mutate_code`."""
    mutations: dict[int, list[tuple[Operator, int]]] = {}
    occurrences = Counter[Operator]()
    for node in ast_nodes(parso.parse(source)):
        if node.type in ("name", "newline", "string"):  # no operator applies; saves half the time
            continue
        for operator in OPERATORS:
            for (line, _), _ in operator.mutation_positions(node):
                if not _is_declaration(node):
                    mutations.setdefault(line, []).append((operator, occurrences[operator]))
                occurrences[operator] += 1
    return mutations


def _is_declaration(node: NodeOrLeaf) -> bool:
    """Return whether a node is about types, or is an option of `dataclass` or `zip`."""
    if node.type == "if_stmt" and node.children[1].get_code().strip() == "TYPE_CHECKING":
        return True
    while parent := node.parent:
        before = node.get_previous_sibling()
        if before == "->" or (before == ":" and parent.type in ("tfpdef", "annassign")):
            return True
        if parent.type == "decorator" and "@dataclass" in parent.get_code():
            return True
        if parent.type == "argument" and parent.children[0].get_code().strip() == "strict":
            return True
        node = parent
    return False
