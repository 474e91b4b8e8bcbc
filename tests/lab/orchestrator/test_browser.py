"""The pages in a real browser, with real agents: by mouse, by keyboard alone, on a phone, in the
dark, and when something dies.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

import psutil
import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from tests.visitor import NOT_FOUND, PHONE, Visitor

pytestmark = pytest.mark.browser

Orchestrating = Callable[..., AbstractContextManager[Any]]

TRACE = Path(__file__).parents[3] / "scenarios/traces/workstation.csv.gz"
SCENARIO = f"""
description: Four nodes, for a look.
nodes: 4
duration: 4 s
gossip: {{period: 500 ms, sealed: true}}
workload: {{kind: trace, path: {TRACE}}}
measure: {{every: 500 ms, spread_every: 500 ms}}
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    made = tmp_path_factory.mktemp("site")
    (made / "scenarios").mkdir()
    (made / "scenarios" / "four.yaml").write_text(SCENARIO)
    (made / "scenarios" / "old.yaml").write_text(SCENARIO + "start: known\n")
    return made


@pytest.fixture(scope="module")
def pages(orchestrating: Orchestrating, folder: Path) -> Iterator[Any]:
    """An orchestrator that all tests share, which have to leave it without a run that goes on."""
    with orchestrating(folder) as process:
        yield process


@pytest.fixture
def guest(visitor: Visitor, pages: Any) -> Visitor:
    visitor.site = f"http://127.0.0.1:{pages.port}"
    return visitor


@pytest.fixture(scope="module")
def finished(pages: Any) -> None:
    """A run that is complete."""
    order = Request(
        f"http://127.0.0.1:{pages.port}/start", json.dumps({"scenario": "four", "seed": 7}).encode()
    )
    order.add_header("Content-Type", "application/json")
    with urlopen(order):
        pages.until("comparison finished")


def test_a_run_from_its_start_to_its_report(
    orchestrating: Orchestrating, folder: Path, visitor: Visitor
) -> None:
    with orchestrating(folder, "--results", "elsewhere") as process:
        visitor.site = f"http://127.0.0.1:{process.port}"
        visitor.open("/")
        visitor.until("h1", "Nothing has run yet")
        visitor.keep("empty")
        visitor.press("Start a run")
        assert "Four nodes, for a look." in visitor.read("fieldset")
        assert "real agents start with no state" in visitor.read(".problems")
        visitor.keep("start")
        first = visitor.driver.current_window_handle
        visitor.driver.switch_to.new_window("tab")
        visitor.open("/start")
        second = visitor.driver.current_window_handle
        visitor.driver.switch_to.window(first)
        visitor.press("Start")
        visitor.until("#title", "four")

        visitor.driver.switch_to.window(second)  # where the form is still as it was
        visitor.press("Start")
        visitor.until("h1", "Conflict")
        assert (
            visitor.read("[role=alert]")
            == "four is already running; stop it, or wait for it to finish"
        )
        visitor.keep("start-again")
        (complaint,) = visitor.complaints()
        assert "status of 409" in complaint

        visitor.driver.switch_to.window(first)
        visitor.until("#coverage", "100%")
        visitor.keep("live")
        visitor.until("#phase", "Complete")
        assert visitor.read("#answering") == "4 of 4"
        rows = visitor.driver.find_elements(By.CSS_SELECTOR, "#nodes tbody tr")
        assert [row.text.split()[0] for row in rows] == ["node0", "node1", "node2", "node3"]
        assert all("4 of 4" in row.text for row in rows)
        assert "all nodes know each other" in visitor.read("#log")
        visitor.keep("complete")

        visitor.press("Report")
        visitor.until("h1", "four")
        assert visitor.pictures() > 5
        visitor.keep("report")
        visitor.driver.back()
        visitor.until("#phase", "Complete")
        visitor.press("Comparison")
        assert "bytes per node" in visitor.read("table")
        assert visitor.pictures() > 3
        visitor.keep("comparison")
        assert visitor.complaints() == []


def test_a_run_is_started_and_stopped_with_the_keyboard_alone(guest: Visitor) -> None:
    guest.open("/")
    guest.tab_to("Skip to the content")
    guest.tab_to("Start")  # in the navigation
    guest.strike(Keys.ENTER)
    guest.until("h1", "Start a run")
    guest.tab_to("Start")  # in the navigation again
    guest.tab_to("Start")  # of the form
    guest.keep("keyboard")
    guest.strike(Keys.ENTER)
    guest.until("#phase", "Running the scenario on real agents")
    guest.tab_to("Stop")
    guest.strike(Keys.ENTER)
    guest.until("#phase", "Stopped")
    assert guest.complaints() == []


@pytest.mark.usefixtures("finished")
def test_a_live_run_can_be_watched_and_its_page_reaches_nothing_else(guest: Visitor) -> None:
    guest.open("/runs/four/report.html")
    guest.driver.find_element(By.PARTIAL_LINK_TEXT, "Watch this run").click()
    guest.until("#about", "4 machines, no server.")
    guest.until("#source", "Real agents, four, seed 7")
    assert guest.driver.execute_script("return origin") == "null"
    assert guest.complaints() == []


@pytest.mark.usefixtures("finished")
@pytest.mark.parametrize("colours", ["light", "dark"])
@pytest.mark.parametrize(
    "path", ["/", "/start", "/runs", "/runs/four", "/runs/four/report.html", "/runs/none"]
)
def test_pages_fit_a_phone_and_can_be_read(guest: Visitor, path: str, colours: str) -> None:
    guest.emulate(colours, **PHONE)
    guest.open(path)
    if path == "/":
        guest.until("#phase", "Complete")
    guest.pictures()
    guest.keep(f"phone-{colours}-{path.strip('/').replace('/', '-') or 'live'}")
    width, scrolled = guest.driver.execute_script(
        "return [innerWidth, document.documentElement.scrollWidth]"
    )
    assert (width, scrolled) == (PHONE["width"], PHONE["width"])
    guest.until_legible()
    paper = guest.driver.execute_script("return getComputedStyle(document.body).backgroundColor")
    assert (sum(map(int, re.findall(r"\d+", paper))) < 3 * 64) == (colours == "dark")
    assert guest.complaints() == (
        [] if path != "/runs/none" else [f"{guest.site}{path} - {NOT_FOUND}"]
    )


def test_who_dies_in_mid_run_is_shown(
    orchestrating: Orchestrating, folder: Path, visitor: Visitor
) -> None:
    with orchestrating(folder, "--results", "deadly") as process:
        visitor.site = f"http://127.0.0.1:{process.port}"
        visitor.open("/start")
        visitor.driver.find_element(By.ID, "set").send_keys("duration=10 min")
        visitor.press("Start")
        visitor.until("#coverage", "100%")
        agents = psutil.Process(process.pid).children()
        agents[0].kill()
        visitor.until("#answering", "3 of 4")
        assert " (silent)" in visitor.read("#nodes tr.silent")
        visitor.until("#coverage", "100%")  # of those that are left
        assert re.search(
            r"node\d at 127.0.0.1:\d+ has not responded for \d s", visitor.read("#log")
        )
        visitor.keep("silent")
        assert visitor.complaints() == []
        process.kill()
        visitor.until("#connection", "no connection to the orchestrator")
        visitor.keep("disconnected")
        for agent in agents:
            agent.kill()  # they would go by themselves, in half a minute
