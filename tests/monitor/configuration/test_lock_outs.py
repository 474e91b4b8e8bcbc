"""A machine that missed a lock-out brings nothing back, and no other machine loses anything."""

import pytest

from priomon_node.cluster import lock_outs
from tests.support.programs import ALERTS, Cluster


@pytest.fixture
def cluster():
    with Cluster(ALERTS, notify=None) as cluster:
        cluster.start("oak", "pine", "late", "stolen")
        cluster.wait(5)
        write(cluster["oak"], "common")
        cluster.wait(3)
        yield cluster


def write(host, name):
    host.call(
        lambda: host.agent.node.stores.config.put({f"x {name}": "1"}, host.agent.now_ns(), None)
    )


def read(host):
    return {
        entry.key[2:] for entry in host.agent.node.stores.config.find("x ", host.agent.now_ns())
    }


def give_keys(cluster, keys, *names):
    cluster.keys = keys
    for name in names:
        cluster[name].reload()


def run_late_with(cluster, keys):
    """Let the thief change something while `late` runs with the old `keys`."""
    cluster.keys, current = keys, cluster.keys
    cluster.start("late")
    cluster.wait(10)
    write(cluster["stolen"], "theirs")
    cluster.wait(5)
    assert "theirs" in read(cluster["late"])
    cluster.keys = current


def forget_stolen(cluster):
    for _ in range(30):
        cluster.wait(5)
        if cluster["oak"].request("DELETE", "/v1/nodes/stolen")[0] == 200:
            return
    pytest.fail("it is never declared dead")


@pytest.mark.parametrize("how", ["reload", "restart", "restart while cut off", "after a rotation"])
@pytest.mark.parametrize("remaining", [("oak", "pine"), ("oak",)])
def test_late_machine_takes_the_configuration_of_the_cluster(cluster, how, remaining):
    old, new, late = cluster.keys, [cluster.create_key()], cluster["late"]
    cluster.stop(*sorted({"late", "pine"} - {*remaining}))
    give_keys(cluster, new, *remaining)
    forget_stolen(cluster)
    write(cluster["oak"], "ours")
    run_late_with(cluster, old)
    if how == "after a rotation":
        newer = [cluster.create_key()]
        for keys in (new + newer, newer + new, newer):
            give_keys(cluster, keys, *remaining)
    if how == "restart while cut off":
        cluster.isolate("late")
    if how != "restart":
        late.reload()
    if how.startswith("restart"):
        cluster.wait(20)
        cluster.stop("late")
        cluster.start("late")
        cluster.isolate()
    cluster.wait(45)
    assert [read(cluster[name]) for name in ("oak", "late")] == [{"common", "ours"}] * 2
    assert any(late.state_dir.glob("before-join-*/store-config.json"))
    write(late, "afterwards")
    cluster.wait(5)
    assert "afterwards" in read(cluster["oak"])


@pytest.mark.parametrize("clock_error", [0, 600])
def test_lock_out_loses_nothing(cluster, clock_error):
    new = [cluster.create_key()]
    cluster["pine"].clock_error = clock_error
    cluster.isolate("late")
    write(cluster["late"], "before it was off")
    cluster.stop("late")
    cluster.isolate()
    give_keys(cluster, new, "oak")
    write(cluster["pine"], "meanwhile")
    cluster.wait(20)
    give_keys(cluster, new, "pine")
    forget_stolen(cluster)
    cluster.wait(20)
    cluster.start("late")
    cluster.wait(45)
    for name in ("oak", "pine", "late"):
        assert read(cluster[name]) == {"common", "meanwhile", "before it was off"}
    assert not any(cluster.folder.glob("*/state/before-join-*"))


def test_machine_that_missed_a_rotation_loses_nothing(cluster, monkeypatch):
    monkeypatch.setattr(lock_outs, "MAX_LOCK_OUT_SECONDS", 10)
    old, new = cluster.keys, [cluster.create_key()]
    for keys in (old + new, new + old, new):
        give_keys(cluster, keys, "oak", "pine")
    for name in ("stolen", "late"):  # neither is stolen here
        write(cluster[name], name)
        give_keys(cluster, new, name)
        cluster.wait(40)
    assert read(cluster["oak"]) == {"common", "stolen", "late"}


def test_machine_in_doubt_keeps_its_configuration_to_itself(cluster, monkeypatch):
    monkeypatch.setattr(lock_outs, "MAX_LOCK_OUT_SECONDS", 20)
    old, late = cluster.keys, cluster["late"]
    cluster.stop("late")
    give_keys(cluster, [cluster.create_key()], "oak", "pine")
    cluster.wait(30)
    run_late_with(cluster, old)
    late.reload()
    cluster.wait(60)
    assert (read(cluster["oak"]), read(late)) == ({"common"}, {"common", "theirs"})
    assert "join --replace" in "".join(late.expect("GET", "/v1/status")["warnings"])
    assert not cluster["oak"].expect("GET", "/v1/status")["warnings"]


@pytest.mark.parametrize(("has_clock_battery", "seconds"), [(True, 0), (True, 20), (False, 20)])
def test_machines_that_were_off_for_weeks_lose_nothing(cluster, has_clock_battery, seconds):
    late, weeks = cluster["late"], 21 * 24 * 3600
    cluster.isolate("late")
    write(late, "before it was off")
    cluster.stop("late")
    cluster.wait(10)
    cluster.isolate()
    give_keys(cluster, [cluster.create_key()], "oak", "pine")
    write(cluster["oak"], "ours")
    forget_stolen(cluster)
    cluster.wait(1 + seconds)
    cluster.stop("oak", "pine", "stolen")
    cluster.start_time += weeks
    cluster.start("oak", "pine")
    cluster.wait(320)  # until they believe their clocks
    late.clock_error = 0 if has_clock_battery else -weeks
    cluster.start("late")
    cluster.wait(45)
    assert read(cluster["oak"]) == read(late) == {"common", "ours", "before it was off"}
    assert not any(cluster.folder.glob("*/state/before-join-*"))


def test_key_that_was_replaced_by_mistake_is_no_lock_out(cluster, monkeypatch):
    monkeypatch.setattr(lock_outs, "MAX_LOCK_OUT_SECONDS", 10)
    old, new = cluster.keys, [cluster.create_key()]
    cluster.stop("stolen")
    give_keys(cluster, new, "oak")
    give_keys(cluster, old + new, "oak")
    cluster.wait(30)
    for keys in (old + new, new + old, new):
        give_keys(cluster, keys, "pine", "oak")
    write(cluster["late"], "late")
    cluster.wait(5)
    give_keys(cluster, new, "late")
    cluster.wait(40)
    assert read(cluster["oak"]) == {"common", "late"}


def test_minority_with_a_new_key_says_that_it_shares_nothing(cluster):
    cluster.start("fifth")
    cluster.wait(10)
    cluster.crash("late", "stolen", "fifth")
    cluster.wait(20)
    give_keys(cluster, [cluster.create_key()], "oak", "pine")
    write(cluster["pine"], "ours")
    cluster.wait(90)
    assert "priomon forget" in "".join(cluster["pine"].expect("GET", "/v1/status")["warnings"])
    forget_stolen(cluster)
    cluster.wait(30)
    assert read(cluster["oak"]) == {"common", "ours"}
    assert not cluster["pine"].expect("GET", "/v1/status")["warnings"]
