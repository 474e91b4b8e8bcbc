"""Converting a stored results database to the current schema keeps all of its rows."""

import gzip
import sqlite3
from contextlib import closing

import pytest

from priomon_results.store import Store
from tests.released.archives import extract
from tests.released.test_files import every_release


def count_rows(file):
    with closing(sqlite3.connect(file)) as database:
        tables = database.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall()
        return {
            name: database.execute(f'SELECT count(*) FROM "{name}"').fetchone()[0]
            for (name,) in tables
        }


@pytest.mark.verify
@pytest.mark.essential
@every_release
def test_every_database_keeps_its_rows(release, tmp_path):
    for file in release.glob("results/*.db.gz"):
        (tmp_path / file.stem).write_bytes(gzip.decompress(file.read_bytes()))
    for file in release.glob("*.tar.gz"):
        extract(file, tmp_path / file.name)
    databases = sorted(tmp_path.rglob("*.db"))
    assert len(databases) >= 4
    for file in databases:
        before = count_rows(file)
        Store(file).close()  # opening it for writing migrates it
        after = count_rows(file)
        assert [name for name, count in before.items() if after.get(name, 0) < count] == [], file
