"""The list of a machine's containers and their history, as the machine and its peers see them."""

import asyncio
import json

import pytest

from priomon_core.errors import PriomonError
from priomon_monitor.health.container_history import ContainerHistory
from priomon_monitor.health.containers import ContainerList
from priomon_monitor.health.display import render_containers
from priomon_monitor.health.inspection.items import Activity, Item, State
from priomon_monitor.health.inspection.snapshot import Snapshot
from priomon_monitor.health.inspection.usage import Usage
from priomon_node.state.root_snapshot import MAX_AGE_SECONDS
from tests.support.fake_host import FakeHost

WEB = Item("container", "web", State.OK, "web is running.", activity=Activity.RUNNING)
DATABASE = Item("container", "database", State.FAILING, "it exited.", activity=Activity.STOPPED)
ENGINE = Item("container", "Docker", State.UNKNOWN, "Docker does not answer.")
UNIT = Item("unit", "a.service", State.OK, "it runs.", activity=Activity.RUNNING)


class AskedByPeer:
    """Queries whose answers pass through JSON and the checks of the agent that asks."""

    async def ask(self, machine, query):
        try:
            return query.decode(json.loads(json.dumps(await query.answer())))
        except PriomonError as error:
            return query.explain(str(error))


@pytest.fixture
def host(tmp_path):
    return FakeHost(tmp_path)


def inspected(host, items, unread=(), history=None):
    containers = ContainerList(host, AskedByPeer(), history, host.unix_time)
    usage = [Usage("container", "web", 12.5, 2_000_000)]
    snapshot = Snapshot(host.monotonic_time(), items, frozenset(unread), [], {}, False, usage)
    asyncio.run(containers.update(snapshot))
    return containers


def test_containers_are_listed_by_name_with_their_usage_and_problems(host):
    answer = asyncio.run(inspected(host, [WEB, UNIT, DATABASE, ENGINE]).describe("nas"))
    assert ["".join(text for text, _ in line) for line in render_containers(answer)] == [
        "Container  State           CPU   Memory",
        "database   stopped           -        -  ✗ failing",
        "web        running       12.5%     2 MB",
        "Docker does not answer.",
    ]


@pytest.mark.parametrize(
    ("items", "unread", "age", "count", "note"),
    [
        ([WEB], ["unit"], MAX_AGE_SECONDS, 1, ""),
        ([WEB], ["container"], 0, 1, "Some containers may be missing, because the root service"),
        ([ENGINE], ["container"], 0, 0, "Docker does not answer."),
        ([WEB], [], MAX_AGE_SECONDS + 1, 0, "The containers of nas are not available: it has not"),
    ],
)
def test_list_says_why_it_may_be_incomplete(host, items, unread, age, count, note):
    containers = inspected(host, items, unread)
    host.now += age
    answer = asyncio.run(containers.describe("nas"))
    assert len(answer["items"]) == len(containers.list_own()) == count
    assert answer["note"].startswith(note) and answer["note"].count(".") == bool(note)


@pytest.mark.parametrize(
    ("name", "last_point", "note"),
    [
        ("web", [100, 12.5, 12.5, 2_000_000, 2_000_000], ""),
        ("database", [0, None, None, None, None], ""),
        ("unclear", [None] * 5, "There is no history of unclear for this period."),
    ],
)
def test_history_records_each_container_whose_state_is_known(
    host, tmp_path, name, last_point, note
):
    items = [WEB, DATABASE, WEB._replace(name="unclear", activity=Activity.UNKNOWN)]
    containers = inspected(host, items, history=ContainerHistory(tmp_path / "history"))
    answer = asyncio.run(containers.describe_history("nas", name, 3600))
    assert answer.pop("note") == note
    assert [column[-1] for column in answer.values()] == [host.now, *last_point]


def test_running_containers_get_a_history_first_if_there_are_too_many(host, tmp_path):
    stopped = [DATABASE._replace(name=f"old-{number}") for number in range(200)]
    containers = inspected(host, [*stopped, WEB], history=ContainerHistory(tmp_path / "history"))
    answer = asyncio.run(containers.describe_history("nas", "web", 3600))
    assert answer["running_percent"][-1] == 100
    assert answer["note"] == "This machine keeps the history of only 200 of its containers."


def test_machine_without_a_history_says_so(host):
    answer = asyncio.run(inspected(host, [WEB]).describe_history("nas", "web", 3600))
    assert answer["times"] == []
    assert answer["note"].startswith("The history of web is not available: its agent has no state")
