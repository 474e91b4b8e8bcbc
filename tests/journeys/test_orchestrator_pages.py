"""Every page and form of the orchestrator in a browser, with the shipped scenarios as they are."""

import json
import re
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.support.select import Select

from priomon_core import ROOT
from tests.support.orchestrator_process import orchestrate
from tests.support.start_form import fill_in
from tests.support.waiting import until

pytestmark = pytest.mark.journeys

TOKEN = "5f0c2b7e9a4d4c1f8b3e6a7d2c9f1e04"
TEMPLATES = ROOT / "priomon_lab/orchestrator/page"
# Keeps the action of each submitted form, from page to page.
RECORD_FORMS_SCRIPT = """addEventListener("submit", ({ target }) => {
  sessionStorage[target.getAttribute("action")] = "submitted";
});"""


def test_every_page_and_form(empty_folder, visitor):
    Path("http.token").touch(0o600)
    Path("http.token").write_text(TOKEN)
    visitor.driver.execute_cdp_cmd(
        "Page.addScriptToEvaluateOnNewDocument", {"source": RECORD_FORMS_SCRIPT}
    )
    with orchestrate(empty_folder, "--token-file", "http.token", "--strict") as process:
        visitor.site = f"http://localhost:{process.port}"
        log_in(visitor)
        read_the_choices(visitor)
        mistype_a_setting(visitor)
        start_and_stop(visitor)
        watch_a_whole_run(visitor)
        read_the_results(visitor)
        templates = "".join(file.read_text("utf-8") for file in TEMPLATES.glob("*.html"))
        submitted = visitor.evaluate("return Object.keys(sessionStorage)")
        assert set(submitted) == set(re.findall(r'<form [^>]*action="(.*?)"', templates))
        assert {"/start", "/runs", "/runs/live-alarms/runs/1/play.html"} < follow_every_link(
            visitor
        )


def log_in(visitor):
    visitor.open("/login")
    visitor.driver.find_element(By.ID, "token").send_keys(TOKEN)
    visitor.press("Log in")
    visitor.until("h1", "Nothing is running")
    visitor.keep("empty")


def read_the_choices(visitor):
    visitor.open("/start")
    assert visitor.read("h1") == "Start a run"
    visitor.keep("start")
    offered = read_all(visitor, "#scenario option")
    assert "live-alarms" in offered and "loss20" not in offered  # it needs too many agents
    assert not read_all(visitor, ".problems")
    Select(visitor.driver.find_element(By.ID, "scenario")).select_by_value("live20")
    until(lambda: visitor.evaluate("return document.getElementById('nodes')?.value") == "20")


def mistype_a_setting(visitor):
    start(visitor, {"network.los": "5%"})
    assert "did you mean 'loss'?" in visitor.read("[role=alert]")
    (complaint,) = read_errors(visitor)
    assert "status of 400" in complaint


def start_and_stop(visitor):
    start(visitor, {"nodes": "2", "duration": "10 min"})
    visitor.until("#coverage", "100%")
    visitor.keep("live")
    visitor.press("Stop")
    visitor.until("#phase", "Stopped")
    visitor.press("Run again")
    visitor.until("#phase", "Running")
    visitor.until("#answering", "2 of 2")
    visitor.press("Stop")
    visitor.until("#phase", "Stopped")


def watch_a_whole_run(visitor):
    start(visitor, {"nodes": "3", "duration": "15 s", "faults": "[]"})
    visitor.until("#title", "live-alarms")
    visitor.until("#phase", "Complete")
    assert visitor.read("#answering") == "3 of 3"
    rows = read_all(visitor, "#nodes tbody tr")
    assert [row.split()[0] for row in rows] == ["node0", "node1", "node2"]
    assert visitor.read("#coverage") == "100%"
    assert "all nodes know each other" in visitor.read("#log")
    assert "synthetic" in visitor.read("#hint")
    visitor.keep("complete")


def read_the_results(visitor):
    traffic, metrics = visitor.read("#rate"), visitor.read("#by-metric tbody")
    visitor.press("Report")
    until(lambda: visitor.driver.current_url.endswith("report.html"))
    assert visitor.pictures() > 5
    report = " ".join(visitor.read("body").split())
    assert f"Traffic {traffic}" in report and " ".join(metrics.split()) in report
    visitor.keep("report")
    visitor.open("/runs")
    visitor.press("Comparison with the simulation")
    until(lambda: "traffic" in visitor.read("[aria-label=Comparison]"))
    assert visitor.pictures() > 3
    assert "interrupted" in visitor.read(".live-runs")
    assert len(read_all(visitor, ".live-runs tbody tr")) == 3
    assert traffic in visitor.read(".live-runs")
    visitor.keep("comparison")


def follow_every_link(visitor):
    """Open all pages that links lead to from the first one, and return their paths."""
    found, opened = {"/"}, set()
    while found != opened:
        opened.add(path := min(found - opened))
        visitor.open(path)
        assert visitor.read("body"), path
        assert read_errors(visitor) == [], path
        links = visitor.evaluate("return [...document.links].map((link) => link.href)")
        found |= {urlsplit(link).path for link in links if link.startswith(visitor.site)}
    return opened


def start(visitor, settings):
    visitor.open("/start")
    fill_in(visitor, settings)
    visitor.press("Start")


def read_errors(visitor):
    """Return the browser's new messages, such as an error status or the error of a script."""
    # Chromium suggests a user name beside any password, and wants an icon even for a text file.
    return [each for each in visitor.complaints() if not re.search(r"\[DOM]|/favicon", each)]


def read_all(visitor, selector):
    elements = f"document.querySelectorAll({json.dumps(selector)})"
    return visitor.evaluate(f"return [...{elements}].map((element) => element.innerText)")
