"""Runs the cells of a notebook in a fresh process and stores what they show, as Jupyter does; only
the simulator has to be installed.

python docs/run_notebook.py examples/first-steps.ipynb [COPY]
"""

from __future__ import annotations

import ast
import json
import sys
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path
from types import ModuleType
from typing import Any

FORMS = {"text/plain": "__repr__", "text/html": "_repr_html_", "image/svg+xml": "_repr_svg_"}


def run(source: str, place: str, names: dict[str, Any]) -> Any:
    """Run a cell; returns the value of its last line if that is an expression."""
    tree = ast.parse(source, place)
    last = tree.body.pop() if tree.body and isinstance(tree.body[-1], ast.Expr) else None
    exec(compile(tree, place, "exec"), names)
    return eval(compile(ast.Expression(last.value), place, "eval"), names) if last else None


def outputs(value: Any, printed: str, number: int) -> list[dict[str, Any]]:
    """What a cell has printed, and its value in every form that it has."""
    found: list[dict[str, Any]] = []
    if printed:
        found.append(
            {"name": "stdout", "output_type": "stream", "text": printed.splitlines(keepends=True)}
        )
    if value is not None:
        data = {
            form: getattr(value, method)().splitlines(keepends=True)
            for form, method in FORMS.items()
            if hasattr(value, method)
        }
        found.append(
            {
                "data": data,
                "execution_count": number,
                "metadata": {},
                "output_type": "execute_result",
            }
        )
    return found


def main(path: Path, copy: Path) -> None:
    """Run all cells of one notebook."""
    notebook = json.loads(path.read_text("utf-8"))
    # Where the simulator looks for classes of a notebook.
    cells = sys.modules["__main__"] = ModuleType("__main__")
    for number, cell in enumerate(
        (cell for cell in notebook["cells"] if cell["cell_type"] == "code"), 1
    ):
        with redirect_stdout(StringIO()) as printed:
            value = run("".join(cell["source"]), f"{path.name}, cell {number}", vars(cells))
        cell["execution_count"] = number
        cell["outputs"] = outputs(value, printed.getvalue(), number)
    copy.write_text(json.dumps(notebook, indent=1, ensure_ascii=False) + "\n", "utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[-1]))
