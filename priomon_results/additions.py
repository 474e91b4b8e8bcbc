"""Tells PrioMon's tables and columns from those that a user has added, and preserves the user's."""

import re
import sqlite3
from collections.abc import Container, Iterator
from contextlib import closing
from functools import cache
from itertools import chain

from priomon_results.renaming import (
    alter_table,
    is_same_sql,
    keeping_triggers,
    read_views,
    rename_object,
)
from priomon_results.renaming import (
    quote as quote,
)
from priomon_results.schema import MIGRATIONS
from priomon_results.stored_settings import convert_parameters

Layout = dict[str, dict[str, str]]  # the columns' types by table; views and indexes have none
type Migrations = tuple[tuple[str, ...], ...]
SUFFIX = "_user"
SPELLED_OUT_SCHEMA = 16
DROPPED_VIEW = re.compile(r"DROP VIEW (\w+)")


@cache
def find_own_layout(migrations: Migrations) -> Layout:
    """Return the layout of a database that has only what these migrations create."""
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript(";".join(chain(*migrations)))
        return _read_layout(connection)


@cache
def find_own_views(migrations: Migrations) -> dict[str, str]:
    """Return the SQL of each view that these migrations create."""
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript(";".join(chain(*migrations)))
        return read_views(connection)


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


def free_new_names(
    connection: sqlite3.Connection, version: int, migrations: Migrations = MIGRATIONS
) -> Iterator[tuple[str, str]]:
    """Rename the additions whose names an upgrade from `version` needs. Yield (old, new) names."""
    present, before = _read_layout(connection), find_own_layout(migrations[:version])
    views, own_views = read_views(connection), find_own_views(migrations[:version])
    replaced = {
        name.lower() for name in DROPPED_VIEW.findall(";".join(chain(*migrations[version:])))
    }
    for name, columns in find_own_layout(migrations).items():
        if name not in present:
            continue
        is_changed = name in replaced and not is_same_sql(views.get(name), own_views.get(name))
        if name not in before or is_changed:
            yield name, rename_object(connection, name, _find_free_name(name, present))
            continue
        for column in columns:
            if column in present[name] and column not in before[name]:
                new = _find_free_name(column, present[name])
                alter_table(connection, name, f"RENAME {quote(column)} TO {new}")
                yield f"{name}.{column}", f"{name}.{new}"


def upgrade(
    connection: sqlite3.Connection, version: int, migrations: Migrations = MIGRATIONS
) -> list[tuple[str, str]]:
    """Apply the migrations after `version`. Return the old and new names of renamed additions."""
    if version == len(migrations):
        return []
    own_views, views = find_own_views(migrations[:version]), read_views(connection)
    intact = {name for name, sql in own_views.items() if is_same_sql(views.get(name), sql)}
    renamed = [*free_new_names(connection, version, migrations)] if version else []
    with keeping_triggers(connection):
        # A migration expects PrioMon's views, and those must not read a renamed one.
        present = _read_layout(connection)
        for name, sql in own_views.items():
            if name in intact:
                connection.execute(f"DROP VIEW {name}")
            if name in intact or name not in present:
                connection.execute(sql)
        for statement in chain(*migrations[version:]):
            connection.execute(statement)
    if version < SPELLED_OUT_SCHEMA <= len(migrations):
        convert_parameters(connection)
    return renamed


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
