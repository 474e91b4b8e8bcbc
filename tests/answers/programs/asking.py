"""Records the answers of a program. Like the programs, this must work with the last release."""

import json
import subprocess
import sys
import traceback
from pathlib import Path

import priomon


def ask(question, function, *arguments, **options):
    """Call a function, and append its result or its failure to answers.jsonl."""
    try:
        outcome = {"answer": function(*arguments, **options)}
    except Exception:
        outcome = {"failure": traceback.format_exc()}
    line = {"question": question, "source": str(Path(priomon.__file__).parents[1]), **outcome}
    with Path("answers.jsonl").open("a") as file:
        print(json.dumps(line, default=lambda array: array.tolist()), file=file)


def run_command(line, exit_code=0):
    """Return the output of a `priomon` command, parsed if it is JSON."""
    command = [sys.executable, "-m", "priomon", *line.split()]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == exit_code, done.stderr
    return json.loads(done.stdout) if line.endswith("json") else done.stdout


def list_keys(value):
    """Return the keys of a JSON value, at any depth, without the values."""
    return {key: list_keys(each) for key, each in value.items()} if isinstance(value, dict) else {}


def without(keys, value):
    """Return a JSON value without these keys, at any depth."""
    if isinstance(value, dict):
        return {key: without(keys, inner) for key, inner in value.items() if key not in keys}
    if isinstance(value, list | tuple):
        return [without(keys, inner) for inner in value]
    return value
