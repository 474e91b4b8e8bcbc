"""A machine that joins another cluster keeps the old history, but shows only its own part."""

import sqlite3
from contextlib import closing

import pytest

from priomon_monitor.history.archive import FILE_MAGIC, Archive
from priomon_node.cluster.joining import leave_cluster_while_stopped
from tests.support.recorded_cluster import RecordedCluster


@pytest.mark.parametrize("is_running", [False, True])
def test_new_machine_does_not_inherit_the_history_of_its_namesake(is_running):
    with RecordedCluster(("history",)) as cluster:
        laptop = cluster["laptop"]
        cluster.cpu["web"] = 90
        cluster.start("web", "laptop")
        cluster.wait(10)
        cluster.stop("web", "laptop")
        if is_running:
            laptop.start()
            message = laptop.expect("DELETE", "/v1/shared-state")["left_behind"]
            laptop.crash()
        else:
            message = leave_cluster_while_stopped(laptop.state_dir)

        cluster.cpu["web"], cluster.keys = 20, [cluster.create_key()]
        cluster.start("web", state_dir=str(cluster.folder / "new"))
        laptop.start()
        cluster.wait(15)
        assert set(cluster.chart("laptop", "web")["metrics"]["cpu"]["mean"]) == {None, 20}
        assert cluster.chart("laptop", "laptop")["metrics"]["cpu"]["mean"][5] == 10
        [copy] = laptop.state_dir.glob("before-join-*/history.db")
        assert str(copy) in message
        with closing(Archive(copy, 10**6)) as archive:
            assert archive.read("web", 0, cluster.now)[0]


@pytest.mark.parametrize("peers", [(), ("web",)])
def test_history_stays_for_a_lone_machine_and_for_one_that_rejoins(peers):
    with RecordedCluster(("history",)) as cluster:
        cluster.start("laptop", *peers)
        cluster.wait(5)
        cluster.stop("laptop")
        folder = cluster["laptop"].state_dir
        leave_cluster_while_stopped(folder, is_rejoining=bool(peers))
        assert [*folder.glob("**/history.db")] == [folder / "history.db"]


def test_unusable_history_does_not_keep_a_running_agent_from_joining():
    with RecordedCluster(("history",)) as cluster:
        laptop = cluster["laptop"]
        (laptop.state_dir / "history.db").mkdir(parents=True)
        laptop.start()
        assert "not be set aside" in laptop.expect("DELETE", "/v1/shared-state")["left_behind"]


def test_history_that_cannot_be_copied_is_moved_and_does_not_prevent_a_join(tmp_path):
    file = tmp_path / "history.db"
    with closing(sqlite3.connect(file)) as database:
        database.execute(f"PRAGMA user_version = {FILE_MAGIC * 256 + 255}")
        database.execute("CREATE TABLE later AS SELECT 7")
    message = leave_cluster_while_stopped(tmp_path)
    [moved] = tmp_path.glob("**/history.db")
    assert moved != file and str(moved) in message and "a later release" in message
    with closing(sqlite3.connect(moved)) as database:
        assert database.execute("SELECT * FROM later").fetchall() == [(7,)]
