"""Tells PrioMon's tables and columns from those that a user has added, and preserves the user's."""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Container, Iterator
from contextlib import closing
from functools import cache
from itertools import chain

from priomon_results.schema import MIGRATIONS

Layout = dict[str, dict[str, str]]  # the columns' types by table; views and indexes have none
SUFFIX = "_user"


@cache
def find_own_layout(migrations: tuple[tuple[str, ...], ...]) -> Layout:
    """Return the layout of a database that has only what these migrations create."""
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript(";".join(chain(*migrations)))
        return _read_layout(connection)


def _read_layout(connection: sqlite3.Connection) -> Layout:
    """Return a database's layout, in lower case, because SQLite ignores the case of names."""
    # A virtual table has no root page, and listing its columns may need a user's extension.
    objects = (
        "SELECT lower(name), type = 'table' AND rootpage FROM sqlite_master"
        " WHERE sql NOT NULL AND type != 'trigger'"
    )
    columns = "SELECT lower(name), type FROM pragma_table_info(?)"
    return {
        name: dict(connection.execute(columns, [name])) if is_plain_table else {}
        for name, is_plain_table in connection.execute(objects).fetchall()
    }


def free_new_names(connection: sqlite3.Connection, version: int) -> Iterator[tuple[str, str]]:
    """Rename the additions whose names an upgrade from `version` needs. Yield (old, new) names."""
    present, before = _read_layout(connection), find_own_layout(MIGRATIONS[:version])
    for name, columns in find_own_layout(MIGRATIONS).items():
        if name not in present:
            continue
        if name not in before:
            yield name, _rename_object(connection, name, present)
            continue
        for column in columns:
            if column in present[name] and column not in before[name]:
                new = _find_free_name(column, present[name])
                connection.execute(f"ALTER TABLE {name} RENAME {quote(column)} TO {new}")
                yield f"{name}.{column}", f"{name}.{new}"


def _rename_object(connection: sqlite3.Connection, name: str, taken: Container[str]) -> str:
    new = _find_free_name(name, taken)
    query = "SELECT type, sql FROM sqlite_master WHERE lower(name) = ? AND type != 'trigger'"
    [(kind, sql)] = connection.execute(query, [name])
    if kind == "table":
        connection.execute(f"ALTER TABLE {quote(name)} RENAME TO {new}")
        return new
    # SQLite cannot rename a view or an index.
    word = re.compile(rf"(?i)\b{name}\b")
    others = "SELECT sql FROM sqlite_master WHERE sql NOT NULL AND lower(name) != ?"
    is_used = any(word.search(text) for (text,) in connection.execute(others, [name]).fetchall())
    connection.execute(f"DROP {kind} {quote(name)}")
    connection.execute(word.sub(new, sql, count=1))
    if kind == "view" and is_used:
        _redirect_readers(connection, name, new)
    return new


def _redirect_readers(connection: sqlite3.Connection, old: str, new: str) -> None:
    """Make the views and triggers that read the dropped view `old` read its copy `new`.

    SQLite rewrites them only when a table is renamed, so an empty table stands in for the view.
    """
    [(sql,)] = connection.execute("SELECT sql FROM sqlite_master WHERE name = ?", [new])
    connection.execute(f"CREATE TABLE {old} AS SELECT * FROM {new} LIMIT 0")
    connection.execute(f"DROP VIEW {new}")
    connection.execute(f"ALTER TABLE {old} RENAME TO {new}")
    connection.execute(f"DROP TABLE {new}")
    connection.execute(sql)


def _find_free_name(name: str, taken: Container[str]) -> str:
    while name in taken:
        name += SUFFIX
    return name


def pass_on_additions(connection: sqlite3.Connection, old: int, new: int) -> None:
    """Give the run `new` what a user has attached to the run `old`, which it is about to replace.

    Those are the values in added columns, and the rows of added tables that have a foreign key.
    A key with an action, such as ON DELETE CASCADE, does what its author asked for instead.
    """
    own = find_own_layout(MIGRATIONS)
    for table, columns in _read_layout(connection).items():
        if table not in own:
            _redirect_references(connection, table, old, new)
        elif added := [quote(column) for column in columns if column not in own[table]]:
            _copy_columns(connection, table, ", ".join(added), old, new)


def _redirect_references(connection: sqlite3.Connection, table: str, old: int, new: int) -> None:
    query = """SELECT "from" FROM pragma_foreign_key_list(?)
        WHERE 'run' IN (lower("table"), lower("to")) AND on_delete IN ('NO ACTION', 'RESTRICT')"""
    for (name,) in connection.execute(query, [table]).fetchall():
        update = f"UPDATE {quote(table)} SET {quote(name)} = ? WHERE {quote(name)} = ?"
        connection.execute(update, [new, old])


def _copy_columns(
    connection: sqlite3.Connection, table: str, columns: str, old: int, new: int
) -> None:
    query = "SELECT name FROM pragma_table_info(?) WHERE pk ORDER BY pk"
    keys = [name for (name,) in connection.execute(query, [table])]
    run = "id" if table == "run" else "run"
    if run not in keys:  # a table of sweeps
        return
    same = "".join(f" AND {key} = {table}.{key}" for key in map(quote, keys[1:]))
    source = f"SELECT {columns} FROM {table} AS replaced WHERE {run} = :old{same}"
    connection.execute(
        f"UPDATE OR REPLACE {table} SET ({columns}) = ({source})"
        f" WHERE {run} = :new AND EXISTS ({source})",
        {"old": old, "new": new},
    )


def quote(name: str) -> str:
    """Return the name of a table or column for use in SQL."""
    return '"{}"'.format(name.replace('"', '""'))
