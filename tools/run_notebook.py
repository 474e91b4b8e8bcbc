"""Run a notebook and store its output, as Jupyter would, without needing Jupyter.

python tools/run_notebook.py examples/first-steps.ipynb [COPY]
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

DISPLAY_METHODS = {
    "text/plain": "__repr__",
    "text/html": "_repr_html_",
    "image/svg+xml": "_repr_svg_",
}


def run_cell(source: str, filename: str, namespace: dict[str, Any]) -> Any:
    """Run a cell, and return the value of its last line if that is an expression."""
    tree = ast.parse(source, filename)
    last = tree.body.pop() if tree.body and isinstance(tree.body[-1], ast.Expr) else None
    exec(compile(tree, filename, "exec"), namespace)
    return eval(compile(ast.Expression(last.value), filename, "eval"), namespace) if last else None


def cell_outputs(value: Any, printed: str, number: int) -> list[dict[str, Any]]:
    """Return a cell's printed text and its value in the notebook format."""
    found: list[dict[str, Any]] = []
    if printed:
        found.append(
            {"name": "stdout", "output_type": "stream", "text": printed.splitlines(keepends=True)}
        )
    if value is not None:
        data = {
            mime_type: getattr(value, method)().splitlines(keepends=True)
            for mime_type, method in DISPLAY_METHODS.items()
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
    """Run all cells of the notebook at `path`, and write the result to `copy`."""
    notebook = json.loads(path.read_text("utf-8"))
    # The simulator looks up a notebook's classes in __main__.
    cells = sys.modules["__main__"] = ModuleType("__main__")
    code_cells = [cell for cell in notebook["cells"] if cell["cell_type"] == "code"]
    for number, cell in enumerate(code_cells, 1):
        with redirect_stdout(StringIO()) as printed:
            value = run_cell("".join(cell["source"]), f"{path.name}, cell {number}", vars(cells))
        cell["execution_count"] = number
        cell["outputs"] = cell_outputs(value, printed.getvalue(), number)
    copy.write_text(json.dumps(notebook, indent=1, ensure_ascii=False) + "\n", "utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[-1]))
