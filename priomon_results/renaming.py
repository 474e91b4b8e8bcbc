"""Renames a user's table, view or index in SQLite, and keeps all that depends on it working.

The user's views may be stale, or need functions that only the user's own program defines.
"""

import re
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager

MISSING_FUNCTION = re.compile(r"no such function: (.+)")
VIEW_TRIGGERS = """
    SELECT name, lower(tbl_name), sql FROM sqlite_master WHERE type = 'trigger'
    AND lower(tbl_name) IN (SELECT lower(name) FROM sqlite_master WHERE type = 'view')
"""


def quote(name: str) -> str:
    """Return the name of a table or column for use in SQL."""
    return '"{}"'.format(name.replace('"', '""'))


def read_views(connection: sqlite3.Connection) -> dict[str, str]:
    """Return the SQL of each view, by its name in lower case."""
    return dict(
        connection.execute("SELECT lower(name), sql FROM sqlite_master WHERE type = 'view'")
    )


def is_same_sql(first: str | None, second: str | None) -> bool:
    """Return whether two statements exist, and differ at most in their white space."""
    return first is not None and second is not None and first.split() == second.split()


@contextmanager
def keeping_triggers(
    connection: sqlite3.Connection, old: str = "", new: str = ""
) -> Iterator[None]:
    """Restore the triggers of the views that a block replaces. Those of `old` move to `new`."""
    triggers = connection.execute(VIEW_TRIGGERS).fetchall()
    yield
    kept = {name for name, _, _ in connection.execute(VIEW_TRIGGERS)}
    for name, view, sql in triggers:
        if name not in kept:
            target = re.compile(rf"(?i)(\bON\s+\S*?){old}\b")
            connection.execute(target.sub(rf"\g<1>{new}", sql, count=1) if view == old else sql)


def alter_table(connection: sqlite3.Connection, table: str, action: str) -> None:
    """Rename a table or a column, also in the views and triggers that read it."""
    _declare_functions(connection)
    connection.execute("PRAGMA writable_schema = ON")  # otherwise, any stale view is an error
    try:
        connection.execute(f"ALTER TABLE {quote(table)} {action}")
    finally:
        connection.execute("PRAGMA writable_schema = OFF")


def rename_object(connection: sqlite3.Connection, name: str, new: str) -> str:
    """Rename a table, a view or an index, and return the new name."""
    query = "SELECT type, sql FROM sqlite_master WHERE lower(name) = ? AND type != 'trigger'"
    [(kind, sql)] = connection.execute(query, [name])
    if kind == "table":
        alter_table(connection, name, f"RENAME TO {new}")
        return new
    _declare_functions(connection)
    columns = _read_columns(connection, name) if kind == "view" else []
    with keeping_triggers(connection, name, new):
        connection.execute(f"DROP {kind} {quote(name)}")
        # SQLite renames only tables, so an empty one stands in while the readers are rewritten.
        if columns:
            connection.execute(f"CREATE TABLE {name} ({', '.join(map(quote, columns))})")
            alter_table(connection, name, f"RENAME TO {new}")
            connection.execute(f"DROP TABLE {new}")
        connection.execute(re.sub(rf"(?i)\b{name}\b", new, sql, count=1))
    return new


def _read_columns(connection: sqlite3.Connection, view: str) -> list[str]:
    """Return the names of a view's columns, or none if the view is stale."""
    try:
        return [
            name for (name,) in connection.execute("SELECT name FROM pragma_table_info(?)", [view])
        ]
    except sqlite3.OperationalError:
        return []


def _declare_functions(connection: sqlite3.Connection) -> None:
    """Declare the user's functions that views call, so that SQLite can analyse those views."""
    declared = set()
    for view in read_views(connection):
        while (name := _find_missing_function(connection, view)) and name not in declared:
            declared.add(name)
            connection.create_function(name, -1, _refuse_call)


def _find_missing_function(connection: sqlite3.Connection, view: str) -> str | None:
    try:
        connection.execute(f"EXPLAIN SELECT * FROM {quote(view)}").fetchall()
    except sqlite3.OperationalError as error:
        match = MISSING_FUNCTION.search(str(error))  # SQLite has no code for this error
        return match[1] if match else None
    return None


def _refuse_call(*arguments: object) -> None:
    raise NotImplementedError("only the user's own program defines this function")
