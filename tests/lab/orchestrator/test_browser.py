"""Tests the web UI in a browser with real agents: mouse, keyboard, phone, dark mode, failures."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

import psutil
import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from priomon_results.formatting import format_bytes
from priomon_results.store import Store
from tests.support.browser import NOT_FOUND, PHONE, Visitor
from tests.support.start_form import fill_in
from tests.support.waiting import until

pytestmark = pytest.mark.browser

Orchestrating = Callable[..., AbstractContextManager[Any]]

TRACE = Path(__file__).parents[3] / "scenarios/traces/workstation.csv.gz"
SCENARIO = f"""
description: Four nodes for the browser tests.
nodes: 4
duration: 4 s
gossip: {{period: 500 ms, sealed: true}}
workload: {{kind: trace, path: {TRACE}}}
measure: {{every: 500 ms, spread_every: 500 ms}}
"""
LONG_RUN = {"duration": "10 min"}  # for tests that act while the run is in progress
# Holds back the page's first response until the test calls `releaseResponse`.
HOLD_RESPONSE_SCRIPT = """{
  const originalFetch = fetch;
  window.fetch = async (...request) => {
    window.fetch = originalFetch;
    const response = await originalFetch(...request);
    await new Promise((resolve) => (window.releaseResponse = resolve));
    return response;
  };
}"""
# Shows a state in the two charts of the priorities, and returns the positions on the time axis.
SHOW_PRIORITIES_SCRIPT = """const [state, done] = arguments;
import("/static/priorities.js").then(({ showLatencies, showSamples }) => {
  showLatencies(state);
  showSamples(state);
  const bars = [...document.querySelectorAll("#latency .bar")];
  done(bars.map((bar) => Number(bar.style.getPropertyValue("--share"))));
});"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("site")
    (directory / "scenarios").mkdir()
    (directory / "scenarios" / "four.yaml").write_text(SCENARIO)
    (directory / "scenarios" / "old.yaml").write_text(SCENARIO + "start: known\n")
    groups = "groups: {db: {count: 2, metrics: {cpu: critical}}, kiosks: {count: 2}}"
    (directory / "scenarios" / "mixed.yaml").write_text(SCENARIO.replace("nodes: 4", groups))
    return directory


@pytest.fixture(scope="module")
def pages(orchestrating: Orchestrating, folder: Path) -> Iterator[Any]:
    """Start a shared orchestrator. Tests must leave it idle."""
    with orchestrating(folder) as process:
        yield process


@pytest.fixture
def user(visitor: Visitor, pages: Any) -> Visitor:
    pages.log_in(visitor)
    return visitor


@pytest.fixture(scope="module")
def finished(pages: Any) -> None:
    """Complete one run."""
    request = Request(
        f"http://127.0.0.1:{pages.port}/start", json.dumps({"scenario": "four", "seed": 7}).encode()
    )
    request.headers |= pages.headers | {"Content-Type": "application/json"}
    with urlopen(request):
        pages.until("comparison finished")


def test_second_start_is_refused_during_a_run(user: Visitor) -> None:
    user.open("/start")
    first = user.driver.current_window_handle
    user.driver.switch_to.new_window("tab")
    user.open("/start")
    second = user.driver.current_window_handle
    user.driver.switch_to.window(first)
    fill_in(user, LONG_RUN)
    user.press("Start")
    user.until("#phase", "Running the scenario on real agents")

    user.driver.switch_to.window(second)  # this tab still shows the form
    user.press("Start")
    assert user.read("[role=alert]") == "four is already running; stop it, or wait for it to finish"
    user.keep("start-again")
    (complaint,) = user.complaints()
    assert "status of 409" in complaint

    user.driver.switch_to.window(first)
    user.press("Stop")
    user.until("#phase", "Stopped")


def test_run_can_be_started_and_stopped_by_keyboard(user: Visitor) -> None:
    user.open("/")
    user.tab_to("Skip to the content")
    user.tab_to("Start")  # in the navigation
    user.strike(Keys.ENTER)
    user.until("h1", "Start a run")
    fill_in(user, LONG_RUN)
    user.tab_to("Start")  # the form's button
    user.keep("keyboard")
    user.strike(Keys.ENTER)
    user.until("#phase", "Running the scenario on real agents")
    user.tab_to("Stop")
    user.strike(Keys.ENTER)
    user.until("#phase", "Stopped")
    assert user.complaints() == []


def test_slow_response_does_not_hide_the_end_of_a_run(user: Visitor) -> None:
    user.driver.execute_cdp_cmd(
        "Page.addScriptToEvaluateOnNewDocument", {"source": HOLD_RESPONSE_SCRIPT}
    )
    user.open("/start")
    fill_in(user, LONG_RUN)
    user.press("Start")
    user.until("#phase", "Running the scenario on real agents")
    until(lambda: user.evaluate("return Boolean(window.releaseResponse)"))
    user.evaluate("fetch('/stop', {method: 'POST'})")  # the button would reload the page
    user.until("#phase", "Stopped")
    user.driver.execute_script("releaseResponse()")
    user.until("#connection", "connected")  # the page has handled the response
    assert user.read("#phase") == "Stopped"


@pytest.mark.usefixtures("finished")
def test_finished_page_shows_the_stored_traffic(user: Visitor, folder: Path) -> None:
    with Store(folder / "results/four/four.db", readonly=True) as store:
        [(stored,)] = store.query(
            "SELECT bytes_per_node_per_second FROM runs WHERE mode = 'live' AND seed = 7"
        )
    user.open("/")
    user.until("#phase", "Complete")
    assert user.read("#rate") == f"{format_bytes(stored)}/s"
    assert user.read("#rate") in user.read("#overview")


@pytest.mark.usefixtures("finished")
def test_finished_page_keeps_the_priorities_above_its_summary(user: Visitor) -> None:
    user.open("/")
    user.until("#phase", "Complete")
    chart, summary = (user.driver.find_element(By.ID, name) for name in ("latency", "result"))
    assert chart.rect["y"] < summary.rect["y"]
    assert not re.search("JSON|redundant", user.read("#run"), re.IGNORECASE)


@pytest.mark.usefixtures("finished")
def test_priorities_have_a_logarithmic_axis_and_show_their_cost(user: Visitor) -> None:
    def describe(priority: str, seconds: float, lost: float) -> dict[str, Any]:
        accuracy = {"accuracy": 1 - lost, "beyond_bound": {"filter": lost}}
        changes = {"changes": 20, "missed": 0, "reaction_seconds": {"p50": seconds}}
        return {"priority": priority} | accuracy | changes

    metrics = {"cpu": describe("high", 1, 0.25), "heat": describe("low", 10, 0.75)}
    priorities = {
        each["priority"]: {"metrics": [name], "sent": 1, "skipped": 9}
        for name, each in metrics.items()
    }
    user.open("/")
    user.until("#connection", "connected")
    positions = user.driver.execute_async_script(
        SHOW_PRIORITIES_SCRIPT, {"truth": {"metrics": metrics}, "priorities": priorities}
    )
    assert user.read("#latency-axis").split()[::2] == ["0.1", "1", "10", "100"]
    assert positions == pytest.approx([1 / 3, 2 / 3])
    assert "Accuracy: heat 25%" in user.read("#samples")
    assert user.read("#samples-note") == (
        "At low priority, the filter costs heat 75 points of accuracy"
    )


@pytest.mark.usefixtures("finished")
def test_player_of_a_live_run_is_sandboxed(user: Visitor) -> None:
    user.open("/runs/four/report.html")
    user.driver.find_element(By.PARTIAL_LINK_TEXT, "Watch this run").click()
    user.until("#about", "4 machines, no server.")
    user.until("#source", "Real agents, four, seed 7")
    assert user.driver.execute_script("return origin") == "null"
    assert user.complaints() == []


@pytest.mark.usefixtures("finished")
@pytest.mark.parametrize("colours", ["light", "dark"])
@pytest.mark.parametrize(
    "path", ["/", "/start", "/runs", "/runs/four", "/runs/four/report.html", "/runs/none"]
)
def test_pages_fit_a_phone_and_are_legible(user: Visitor, path: str, colours: str) -> None:
    user.emulate(colours, **PHONE)
    user.open(path)
    if path == "/":
        user.until("#phase", "Complete")
    user.pictures()
    user.keep(f"phone-{colours}-{path.strip('/').replace('/', '-') or 'live'}")
    width, scrolled = user.driver.execute_script(
        "return [innerWidth, document.documentElement.scrollWidth]"
    )
    assert (width, scrolled) == (PHONE["width"], PHONE["width"])
    if path != "/start":  # no column and no part of a plot hides behind a scroll
        selector = {"/": "#result .scroll", "/runs/four/report.html": "figure"}.get(path)
        boxes = f"[...document.querySelectorAll('{selector or 'figure, .scroll'}')]"
        assert user.evaluate(f"return {boxes}.every((box) => box.scrollWidth <= box.clientWidth)")
    user.until_legible()
    background = user.driver.execute_script(
        "return getComputedStyle(document.body).backgroundColor"
    )
    assert (sum(map(int, re.findall(r"\d+", background))) < 3 * 64) == (colours == "dark")
    assert user.complaints() == (
        [] if path != "/runs/none" else [f"{user.site}{path} - {NOT_FOUND}"]
    )


def test_dead_agent_and_lost_connection_are_shown(
    orchestrating: Orchestrating, folder: Path, visitor: Visitor
) -> None:
    with orchestrating(folder, "--results", "deadly") as process:
        process.log_in(visitor)
        visitor.open("/start")
        fill_in(visitor, LONG_RUN)
        visitor.press("Start")
        visitor.until("#coverage", "100%")
        agents = psutil.Process(process.pid).children(recursive=True)
        agents[-1].kill()  # the first process may be the fork server
        visitor.until("#answering", "3 of 4")
        assert "stopped" in visitor.read("#nodes tr.dead")
        visitor.until("#coverage", "100%")  # among the remaining nodes
        logged = r"node\d at 127.0.0.1:\d+ has not responded for \d+ s"
        until(lambda: re.search(logged, visitor.read("#log")))  # it may come in a later update
        visitor.keep("silent")
        assert visitor.complaints() == []
        process.kill()
        visitor.until("#connection", "no connection to the orchestrator")
        visitor.keep("disconnected")
        for agent in agents:
            with suppress(psutil.NoSuchProcess):
                agent.kill()  # faster than waiting for their timeout


def test_page_shows_each_group_with_its_own_priority(user: Visitor) -> None:
    user.open("/start?scenario=mixed")
    assert "cpu is critical in the group db" in user.read("main")
    user.press("Start")
    user.until("#latency", "critical cpu of db")
    user.until("#by-group", "Group")
    assert "kiosks" in user.read("#by-group")
    assert "high cpu of kiosks" in user.read("#samples")
    user.until("#phase", "Complete")
    assert "db-0" in user.read("#tree .names") and "kiosks" in user.read("#tree-groups")
    user.keep("groups")
    assert user.complaints() == []
