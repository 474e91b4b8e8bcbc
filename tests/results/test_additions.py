"""A results database keeps working, and keeps what its user has added."""

import sqlite3
from contextlib import closing
from itertools import chain

import pytest
from click.testing import CliRunner
from sqlite_utils import Database

import priomon_sim as sim
from priomon_results.additions import find_own_views
from priomon_results.renaming import read_views
from priomon_results.schema import APPLICATION_ID, MIGRATIONS
from priomon_results.store import Store
from priomon_sim.cli.main import main

LABELS = {"label": "baseline", "my order": None, "status": "read", "name": "x", "value": None}
LABELS |= {"atom": None, "fullkey": None}  # also columns of SQLite's JSON functions


@pytest.fixture
def command(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "s.yaml").write_text("nodes: 3\nduration: 5 s\n")

    def run(line):
        result = CliRunner().invoke(main, line.split(), catch_exceptions=False)
        assert result.exit_code == 0, result.output
        return result.stdout

    return run


def label_every_row(path):
    with closing(Database(path)) as db, db.conn:
        for table in db.tables:
            for name in LABELS.keys() - table.columns_dict.keys():
                table.add_column(name, str if LABELS[name] else int)
                db.execute(f'UPDATE "{table.name}" SET "{name}" = ?', [LABELS[name]])


@pytest.mark.essential
def test_labelled_run_can_be_read_and_keeps_its_labels_when_it_is_repeated(command):
    command("run s.yaml --quiet -o out")
    shown = command("show out/s.db")
    label_every_row("out/s.db")
    with closing(Database("out/s.db")) as db:
        db["my notes"].insert({"about": 1}, foreign_keys=[("about", "run", "id")])
    assert command("show out/s.db") == shown
    assert sim.reopen("out/s.db").plot("values")._chart.panels

    command("run s.yaml --quiet -o out")
    with Store("out/s.db") as store:
        assert store.query("SELECT id, label FROM run") == [(2, "baseline")]
        assert store.query("SELECT run, label FROM node") == [(2, "baseline")] * 3
        assert store.query('SELECT about FROM "my notes"') == [(2,)]
        for view in store.db.view_names():
            store.select(view)


def test_foreign_key_keeps_its_own_action_when_a_run_is_repeated(command):
    command("run s.yaml --quiet -o out")
    with closing(sqlite3.connect("out/s.db")) as connection:
        connection.executescript("""
            CREATE TABLE derived (run REFERENCES run ON DELETE CASCADE);
            CREATE TABLE log (cleared REFERENCES run ON DELETE SET NULL, kept REFERENCES Run);
            INSERT INTO derived VALUES (1); INSERT INTO log VALUES (1, 1)""")
    command("run s.yaml --quiet -o out")
    with Store("out/s.db") as store:
        assert store.query("SELECT * FROM derived") == []
        assert store.query("SELECT * FROM log") == [(None, 2)]


def test_table_of_a_missing_extension_survives_an_upgrade_and_a_repeated_run(command):
    with closing(sqlite3.connect("s.db")) as connection:
        connection.executescript(";".join(chain(*MIGRATIONS[:13])))
        connection.executescript(f"""
            PRAGMA user_version = 13; PRAGMA application_id = {APPLICATION_ID};
            PRAGMA writable_schema = ON;
            INSERT INTO sqlite_master
            VALUES ('table', 'mine', 'mine', 0, 'CREATE VIRTUAL TABLE mine USING vec0(a)')""")
    command("run s.yaml --quiet -o .")
    command("run s.yaml --quiet -o .")
    with Store("s.db") as store:
        assert store.run().id == 2 and "mine" in store.db.table_names()


def test_labelled_sweep_takes_more_runs(command):
    line = "sweep s.yaml --on serial --quiet -o out --set sweep.seeds=1 --set sweep.grid.nodes="
    command(line + "[3]")
    label_every_row("out/s-sweep.db")
    command(line + "[3,4]")
    with Store("out/s-sweep.db") as store:
        labels = store.query("SELECT label FROM point WHERE status = 'complete' ORDER BY id")
        assert labels == [("baseline",), (None,)]


def test_upgrade_renames_additions_whose_names_it_needs(tmp_path):
    with closing(sqlite3.connect(tmp_path / "old.db")) as connection:
        connection.executescript(";".join(chain(*MIGRATIONS[:3])))
        connection.executescript(f"""
            PRAGMA user_version = 3; PRAGMA application_id = {APPLICATION_ID};
            CREATE TABLE Node_Values AS SELECT 7 AS mine;
            CREATE VIEW value_span AS SELECT mine + 1 FROM node_values;
            ALTER TABLE run ADD COLUMN inputs""")
    with Store(tmp_path / "old.db", readonly=True) as store:
        assert store.select("node_values") == []
    with pytest.warns(match="is now called") as warned, Store(tmp_path / "old.db") as store:
        assert store.query("SELECT * FROM node_values_user, value_span_user") == [(7, 8)]
        assert store.query("SELECT inputs, inputs_user FROM run") == []
    assert len(warned) == 3


@pytest.mark.parametrize("table", ["numbers", "tree_node"])
def test_view_keeps_reading_a_view_that_an_upgrade_renames(tmp_path, table):
    with closing(sqlite3.connect(tmp_path / "old.db")) as connection:
        connection.executescript(";".join(chain(*MIGRATIONS[:14])))
        connection.executescript(f"""
            PRAGMA user_version = 14; PRAGMA application_id = {APPLICATION_ID};
            CREATE TABLE {table} AS SELECT 7 AS run;
            CREATE VIEW Traffic_By_Purpose AS SELECT run + 1 AS run FROM {table};
            CREATE VIEW node_parents AS SELECT traffic_by_purpose.run FROM traffic_by_purpose;
            CREATE VIEW mine AS SELECT run FROM node_parents""")
    with pytest.warns(match="is now called"), Store(tmp_path / "old.db") as store:
        assert store.query("SELECT * FROM mine, traffic_by_purpose_user") == [(8, 8)]
        assert store.query("SELECT * FROM traffic_by_purpose") == []


def customise(path, version, script):
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript(";".join(chain(*MIGRATIONS[:version])))
        header = f"PRAGMA user_version = {version}; PRAGMA application_id = {APPLICATION_ID};"
        connection.executescript(header + script)
    Store(path, readonly=True).close()
    return path


def read_own_views(path):
    with closing(sqlite3.connect(path)) as connection:
        return {name: read_views(connection).get(name) for name in find_own_views(MIGRATIONS)}


@pytest.mark.parametrize("version", range(3, len(MIGRATIONS)))
def test_upgrade_restores_dropped_views(tmp_path, version):
    drops = "".join(f"DROP VIEW {name};" for name in find_own_views(MIGRATIONS[:version]))
    Store(path := customise(tmp_path / "old.db", version, drops)).close()
    assert read_own_views(path) == find_own_views(MIGRATIONS)


STALE = "CREATE TABLE gone (a); CREATE VIEW stale AS SELECT a FROM gone; DROP TABLE gone;"


@pytest.mark.parametrize("kind", ["TABLE", "VIEW"])
@pytest.mark.parametrize("name", ["node_parents", "node_groups"])
def test_users_version_is_renamed_beside_a_stale_view_and_their_function(tmp_path, kind, name):
    value = "twice(4)" if kind == "VIEW" else "8"
    script = f"""{STALE} DROP VIEW IF EXISTS {name};
        CREATE {kind} {name} AS SELECT {value} AS run;
        CREATE VIEW mine AS SELECT half(run) FROM {name}"""
    path = customise(tmp_path / "old.db", 14, script)

    with pytest.warns(match=f"your {name} is now called {name}_user"):
        Store(path).close()

    assert read_own_views(path) == find_own_views(MIGRATIONS)
    with closing(sqlite3.connect(path)) as connection:
        connection.create_function("twice", 1, lambda number: 2 * number)
        connection.create_function("half", 1, lambda number: number // 2)
        assert connection.execute(f"SELECT * FROM mine, {name}_user").fetchall() == [(4, 8)]
        assert "stale" in read_views(connection)


def test_stale_view_and_column_with_needed_names_are_renamed(tmp_path):
    script = STALE.replace("stale", "node_parents") + "ALTER TABLE run ADD COLUMN inputs"
    with pytest.warns(match="is now called") as warned:
        Store(customise(tmp_path / "old.db", 3, script)).close()
    assert len(warned) == 2


def test_own_view_does_not_read_the_users_version_of_another(tmp_path):
    changed = find_own_views(MIGRATIONS[:7])["point_measure"] + " LIMIT 5"
    path = customise(tmp_path / "old.db", 7, f"DROP VIEW point_measure; {changed}")
    with pytest.warns(match="point_measure_user"):
        Store(path).close()
    assert read_own_views(path) == find_own_views(MIGRATIONS)


def test_triggers_of_renamed_and_replaced_views_survive(tmp_path):
    script = """CREATE TABLE log (a); CREATE VIEW node_parents AS SELECT 1 AS run;
        CREATE TRIGGER a INSTEAD OF INSERT ON node_parents BEGIN INSERT INTO log VALUES (1); END;
        CREATE TRIGGER b INSTEAD OF INSERT ON node_groups BEGIN INSERT INTO log VALUES (2); END"""
    with pytest.warns(match="is now called"), Store(customise(tmp_path / "o.db", 14, script)) as s:
        for view in ("node_parents_user", "node_groups"):
            s.connection.execute(f"INSERT INTO {view} (run) VALUES (0)")
        assert s.query("SELECT a FROM log") == [(1,), (2,)]
