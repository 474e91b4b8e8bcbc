"""The README of this folder describes the snapshots that are in it."""

import gzip
import re

from tests.released.make import HERE, facts, released

USER_VERSION = slice(60, 64)  # in the header of an SQLite file


def test_readme_has_the_version_and_schema_of_every_snapshot():
    expected = []
    for folder in reversed(released()):
        database = gzip.decompress((folder / "results/run.db.gz").read_bytes())
        schema = int.from_bytes(database[USER_VERSION])
        expected.append(f"| {facts(folder)['version']} | `{folder.name}` | {schema} |")
    assert re.findall(r"^\| \d.*", (HERE / "README.md").read_text("utf-8"), re.M) == expected
