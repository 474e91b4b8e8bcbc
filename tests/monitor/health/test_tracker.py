"""Tests for the choice of the items that a machine publishes."""

import json

import pytest

from priomon_core.config import SECOND
from priomon_core.shared.health import Counts, HealthItem, State
from priomon_monitor.health.inspection.items import Activity, make_item
from priomon_monitor.health.inspection.runner import KINDS
from priomon_monitor.health.inspection.zfs import Device, Pool, judge_pool
from priomon_monitor.health.tracker import MAX_LISTED_ITEMS, Memory, Tracker
from priomon_node.cluster.machine_status import describe_health
from tests.support.fake_host import item

SSH = item("unit", "ssh.service")
FAILED_UNIT = item("unit", "old.service", "failing", "has failed")
WEB = item("container", "web")
UNHEALTHY = item("container", "web", "failing", "is unhealthy")
STARTING = item("container", "web", "ok", "is starting")._replace(is_starting=True)
NO_DOCKER = item("container", "Docker", "unknown", "cannot be read")


class Machine:
    """A tracker whose results count as published."""

    def __init__(self):
        self.tracker = Tracker(Memory())
        self.health = None
        self.accepted = {}
        self.kinds = KINDS
        self._now = 0

    def see(self, *items, unread=(), after=30):
        """Run the tracker, and return the listed items by name."""
        self._now += after * SECOND
        self.health = self.tracker.update(
            items, self.kinds, unread, self.health, self.accepted, self._now
        )
        return {each.name: each for each in self.health.items.values()}

    def restart(self):
        saved = json.dumps(self.tracker.memory.to_json())
        self.tracker = Tracker(Memory.from_json(json.loads(saved)))


@pytest.fixture
def machine():
    return Machine()


def test_healthy_items_are_only_counted(machine):
    assert machine.see(SSH, WEB, item("container", "db")) == {}
    assert machine.health.counts == {"unit": Counts(ok=1), "container": Counts(ok=2)}


def test_only_systemd_units_count_as_already_failed_when_first_inspected(machine):
    listed = machine.see(FAILED_UNIT, UNHEALTHY, item("disk", "sda", "failing"))
    assert [name for name, each in listed.items() if each.preexisting] == ["old.service"]


def test_unit_that_fails_during_a_restart_of_the_agent_is_new(machine):
    machine.see(SSH, FAILED_UNIT)
    machine.restart()
    listed = machine.see(FAILED_UNIT, SSH._replace(state=State.FAILING))
    assert listed["old.service"].preexisting and not listed["ssh.service"].preexisting


def test_units_count_as_first_inspected_when_systemd_becomes_readable(machine):
    machine.see(item("unit", "systemd", "unknown"), unread=["unit"])
    assert machine.see(SSH, FAILED_UNIT)["old.service"].preexisting


@pytest.mark.parametrize(("seconds_ok", "is_preexisting"), [(60, True), (600, False)])
def test_preexisting_unit_alerts_after_a_lasting_recovery(machine, seconds_ok, is_preexisting):
    machine.see(SSH, FAILED_UNIT)
    machine.see(SSH)
    machine.see(SSH, after=seconds_ok)
    assert machine.see(SSH, FAILED_UNIT)["old.service"].preexisting is is_preexisting


def test_unreadable_source_is_a_new_problem_only_if_it_was_readable_before(machine):
    assert machine.see(NO_DOCKER, unread=["container"])["Docker"].preexisting
    machine.see(WEB)
    machine.see(WEB, after=600)
    machine.restart()
    assert not machine.see(NO_DOCKER, unread=["container"])["Docker"].preexisting
    assert not machine.health.lists_all("container")
    assert machine.see(WEB)["Docker"].reason == "Docker can be read again."


def test_problem_behind_an_unreadable_source_is_unknown_until_it_is_seen_again(machine):
    crashed = item("container", "job", "failing", "is dead")
    machine.see(UNHEALTHY, crashed)
    machine.see(NO_DOCKER, unread=["container"])
    machine.restart()
    hidden = machine.see(NO_DOCKER, unread=["container"])["web"]
    assert hidden.state is State.UNKNOWN
    assert hidden.reason == "web cannot be checked now (last result: is unhealthy)."
    listed = machine.see(WEB)
    assert listed["web"].state is State.OK and listed["job"].is_gone


def test_starting_item_is_unknown_only_after_a_problem_and_for_at_most_a_day(machine):
    assert machine.see(STARTING) == {}
    machine.see(UNHEALTHY)
    machine.restart()
    web = machine.see(STARTING)["web"]
    assert (web.state, web.reason) == ("unknown", "web is starting, and has not recovered yet.")
    assert machine.see(STARTING, after=86399)["web"] == web
    assert not machine.tracker.has_settled(web.key, 10**6 * SECOND)
    assert machine.see(STARTING, after=1)["web"].state is State.OK
    assert machine.see(STARTING)["web"].state is State.OK


def test_preexisting_unit_that_fails_again_after_a_long_run_is_still_preexisting(machine):
    activating = item("unit", "old.service", "ok", "is activating")._replace(is_starting=True)
    machine.see(SSH, FAILED_UNIT)
    machine.see(SSH, activating)
    machine.see(SSH, activating, after=3600)
    assert machine.see(SSH, FAILED_UNIT)["old.service"].preexisting


def test_unreadable_disk_is_a_new_problem_only_if_that_disk_was_readable_before(machine):
    machine.see(item("disk", "sda"))
    machine.restart()
    listed = machine.see(item("disk", "sda", "unknown"), item("disk", "sdb", "unknown"))
    assert not listed["sda"].preexisting and listed["sdb"].preexisting


def test_engine_that_was_never_readable_does_not_hide_the_removal_of_a_container(machine):
    others = (item("container", "Podman", "unknown"), item("container", "db"))
    machine.see(UNHEALTHY, *others, unread=["container"])
    assert machine.see(*others, unread=["container"])["web"].is_gone
    assert machine.health.lists_all("container")


def test_recovery_is_listed_for_an_hour_even_across_a_restart(machine):
    machine.see(UNHEALTHY)
    machine.restart()
    assert machine.see(WEB)["web"].reason == "web is running."
    assert "web" in machine.see(WEB, after=3599)
    assert machine.see(WEB, after=1) == {}


def test_failed_unit_that_is_reset_has_recovered_but_a_vanished_disk_has_not(machine):
    machine.see(SSH)
    machine.see(SSH, FAILED_UNIT, item("disk", "sda", "failing"))
    listed = machine.see(SSH)
    assert listed["old.service"].reason == "old.service is now inactive."
    assert listed["sda"].is_gone and not listed["old.service"].is_gone


def test_disabling_the_systemd_source_neither_resolves_nor_renews_a_failed_unit(machine):
    machine.see(SSH)
    machine.see(SSH, FAILED_UNIT)
    machine.kinds = ["md"]
    assert machine.see()["old.service"].is_gone
    machine.kinds = KINDS
    assert machine.see(SSH, FAILED_UNIT)["old.service"].preexisting


def test_end_of_a_problem_is_listed_however_many_problems_remain(machine):
    crowd = [item("container", f"c{number:03}", "failing") for number in range(100)]
    machine.see(UNHEALTHY, item("container", "x", "failing"))
    assert "web" not in machine.see(*crowd, UNHEALTHY, item("container", "x", "failing"))
    listed = machine.see(*crowd, WEB)
    assert listed["web"].is_clear and listed["x"].is_gone


def pool(state, has_data_errors=None):
    return make_item("zfs", "tank", judge_pool(Pool("tank", state, (), has_data_errors)))


def test_repaired_pool_is_clear_if_its_errors_have_never_been_readable(machine):
    assert not machine.see(pool("DEGRADED"))["tank"].is_clear
    machine.restart()
    assert machine.see(pool("ONLINE"))["tank"].is_clear
    assert not machine.see(pool("TRANSITIONING"))["tank"].is_clear


def test_pool_with_errors_is_not_clear_when_its_errors_become_unreadable(machine):
    machine.see(pool("ONLINE", has_data_errors=True))
    tank = machine.see(pool("ONLINE"))["tank"]
    assert not tank.is_clear and not tank.preexisting


def test_pool_with_data_errors_gets_worse_with_a_lost_disk_and_when_it_is_unusable():
    lost_disk = (Device("sda", "FAULTED", False),)
    pools = [("ONLINE", ()), ("DEGRADED", lost_disk), ("SUSPENDED", ())]
    first, second, third = (judge_pool(Pool("tank", *each, True)).damage for each in pools)
    assert first < second < third


def test_storage_and_unaccepted_problems_are_kept_first_when_there_are_too_many(machine):
    crowd = [item("container", f"c{number:03}", "failing") for number in range(100)]
    machine.accepted = {
        ("container", "c000"): HealthItem("container", "c000", State.FAILING, "is running")
    }
    listed = machine.see(*crowd, item("zfs", "tank", "failing"))
    assert len(listed) == MAX_LISTED_ITEMS and "tank" in listed and "c000" not in listed
    assert not machine.health.lists_all("container")
    assert describe_health(machine.health, lambda _: False)["summary"] == (
        "100 containers (100 failing), 1 ZFS pool (1 failing); 61 that are not ok are not listed"
    )


def test_degraded_array_is_listed_even_among_many_failing_containers(machine):
    crowd = [item("container", f"c{number}", "failing") for number in range(100)]
    assert "md0" in machine.see(*crowd, item("md", "md0", "warning"))


def test_long_and_unprintable_names_stay_distinct(machine):
    names = ["x" * 300 + "1", "x" * 300 + "2", "a\nb", "a\tb"]
    listed = machine.see(*(item("container", name, "failing", "is dead") for name in names))
    assert len(listed) == 4
    assert all(name.isprintable() and len(name) <= 80 for name in listed)
    assert {each.predicate for each in listed.values()} == {"is dead"}


def test_summary_does_not_count_an_unreadable_source_as_an_item(machine):
    machine.see(NO_DOCKER, SSH, unread=["container", "zfs"])
    described = describe_health(machine.health, lambda _: False)
    assert described["summary"] == "containers not checked, 1 systemd unit"
    assert described["state"] == "unknown"
    assert list(described["counts"]) == ["container", "unit"]


def test_many_problems_of_one_kind_hide_no_other_kind_and_no_newer_problem(machine):
    disks = [item("disk", f"sd{number}", "warning") for number in range(50)]
    crowd = [item("container", f"c{number}", "failing") for number in range(50)]
    machine.see(SSH, *disks, *crowd)
    listed = machine.see(FAILED_UNIT, UNHEALTHY, *disks, *crowd)
    assert {"old.service", "web"} <= listed.keys()


def test_summary_counts_running_and_stopped_containers(machine):
    activities = [Activity.RUNNING, Activity.STOPPED, Activity.STOPPED]
    machine.see(
        *(item("container", str(n))._replace(activity=each) for n, each in enumerate(activities))
    )
    described = describe_health(machine.health, lambda _: False)
    assert described["summary"] == "3 containers (1 running, 2 stopped)"
    assert described["containers"] == {"running": 1, "stopped": 2}
    machine.see(UNHEALTHY._replace(activity=Activity.RUNNING))
    summary = describe_health(machine.health, lambda _: False)["summary"]
    assert summary == "1 container (1 running; 1 failing)"
