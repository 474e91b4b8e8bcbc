"""A disk with a problem gets another kernel name at boot."""

import json
import shutil

import pytest

from priomon_monitor.alerts.silences import Silence, start_silence
from priomon_monitor.health import accepting
from priomon_monitor.health.inspection.host import Output
from priomon_monitor.health.inspection.kept_names import KEPT_SECONDS
from priomon_monitor.health.inspection.readings_file import SEEN, parse_readings
from priomon_monitor.health.inspection.runner import inspect_host
from tests.monitor.health.inspection.test_smart import smart
from tests.support.fake_host import FakeHost

pytestmark = pytest.mark.linux


def attach(host, serials, failing="B"):
    """Give a host NVMe disks with these serial numbers, in the order of their kernel names."""
    shutil.rmtree(host.root / "sys/class/nvme", ignore_errors=True)
    for number, serial in enumerate(serials):
        host.write(f"sys/class/nvme/nvme{number}/model", "X")
        host.write(f"sys/class/nvme/nvme{number}/serial", serial)

    def smartctl(*arguments):
        return Output(0, json.dumps(smart(passed=serials[int(arguments[-1][-1])] not in failing)))

    host.programs["smartctl"] = smartctl


def inspect(host, serials, failing="B", after=600):
    attach(host, serials, failing)
    return {name: state for name, (state, _) in host.inspect(after=after).items()}


@pytest.fixture
def host(tmp_path):
    host = FakeHost(tmp_path)
    assert inspect(host, "AB") == {"nvme0": "ok", "nvme1": "failing"}
    return host


@pytest.mark.parametrize(
    ("serials", "expected"),
    [
        ("BA", {"nvme1": "failing", "nvme1 (X A)": "ok"}),
        ("ACB", {"nvme0": "ok", "nvme1": "failing", "nvme1 (X C)": "ok"}),
        ("B", {"nvme1": "failing", "nvme0": "warning"}),  # A is missing
        ("CA", {"nvme0": "ok", "nvme1": "failing", "nvme1 (X A)": "ok"}),  # B is missing
        ("AC", {"nvme0": "ok", "nvme1": "ok"}),  # B has been replaced
    ],
)
def test_failing_disk_keeps_its_name_and_shares_it_with_no_other(host, serials, expected):
    assert [inspect(host, serials) for _ in range(3)] == [expected] * 3


def test_reason_gives_the_current_name_and_a_replacement_there_ends_the_problem(host):
    attach(host, "BA")
    assert host.inspect()["nvme1"][1].startswith("nvme1 is now called nvme0, and reports that")
    assert inspect(host, "CA") == {"nvme0": "ok", "nvme1": "ok"}


def test_name_is_given_up_a_while_after_the_recovery(host):
    kept = {"nvme1": "ok", "nvme1 (X A)": "ok"}
    assert inspect(host, "BA", failing="") == kept
    assert inspect(host, "BA", failing="", after=KEPT_SECONDS - 1) == kept
    assert inspect(host, "BA", failing="", after=1) == {"nvme0": "ok", "nvme1": "ok"}


def test_record_of_the_previous_release_is_enough(host):
    attach(host, "BA")
    seen = {"X A": ["nvme0", "ok", False, None], "X B": ["nvme1", "failing", False, None]}
    result = inspect_host(host, parse_readings({"readings": {SEEN: {"disk": seen}}}))
    assert (result.items[0].name, result.items[0].state) == ("nvme1", "failing")
    assert {len(fields) for fields in result.readings[SEEN]["disk"].values()} == {4}


@pytest.mark.verify
@pytest.mark.parametrize("treatment", ["none", "silenced", "accepted"])
def test_reboot_with_swapped_names_sends_nothing_and_the_repair_is_announced(site, treatment):
    hardware = site["n1"].hardware
    attach(hardware, "AB")
    site.start("n0", "n1")
    assert site.wait_for_message(300)["title"].startswith("disk nvme1 on n1 reports that")
    agent = site.agents["n0"]
    if treatment == "silenced":
        start_silence(agent.node, Silence("n1", 7200, "", subject="nvme1"), agent.now_ns())
    elif treatment == "accepted":
        accepting.accept_item(agent.node.stores, "n1", "", "nvme1", agent.now_ns())
    site.wait(200)
    told = list(site.titles)
    site.stop("n1")
    attach(hardware, "BA")
    site.start("n1")
    site.wait(900)
    assert site.titles == told
    if treatment == "none":
        attach(hardware, "BA", failing="")
        assert site.wait_for_message(1200)["title"].startswith("Resolved: disk nvme1 on n1 is now")
    elif treatment == "accepted":
        (accepted,) = accepting.list_accepted(agent.node.stores, agent.now_ns())
        assert accepted["applies"]
