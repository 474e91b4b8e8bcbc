"""Every view of the page with the demo cluster's content, in a real browser."""

import json
from urllib.parse import parse_qsl
from urllib.request import urlopen

import pytest
from selenium.webdriver import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.support.select import Select

from tests.support.axe import find_violations
from tests.support.page_browser import LAPTOP, LARGE_PHONE, VIEWS, is_listening, open_view
from tests.support.ports import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.browser

FIRST_ROW_BOTTOM = "return document.querySelector('tbody tr').getBoundingClientRect().bottom"
NAVIGATION_PIXELS = 60  # at the bottom of a phone


def tones(visitor, selector):
    script = "return [...document.querySelectorAll(arguments[0])].map((bar) => bar.dataset.tone)"
    return visitor.driver.execute_script(script, selector)


def row_of(visitor, name):
    return visitor.driver.find_element(By.XPATH, f"//tr[.//a[.='{name}']]").text


def check_overview(visitor):
    visitor.until("nav a[href='#page=checks'] .badge", "5/9")
    visitor.until("#notices li", "web-3 is down.")
    assert visitor.read(".effects").split() == ["Affects", "shop", "gitea", "nextcloud"]
    assert "Reboot pending" in row_of(visitor, "web-1")
    assert all(fact in row_of(visitor, "nas") for fact in ("1.5 TB free", "1 stopped", "80 days"))
    for device in (LARGE_PHONE, LAPTOP):
        visitor.emulate("light", **device)
        until(lambda d=device: visitor.evaluate(FIRST_ROW_BOTTOM) < d["height"] - NAVIGATION_PIXELS)
    visitor.click(".problems [aria-expanded=false]")
    until(lambda: "page for its output" in visitor.read("#notices"))
    assert "`" not in visitor.read("#notices")
    assert "shop is down" not in visitor.read("#notices")  # its cause stands for it


def check_checks(visitor):
    groups = visitor.driver.find_elements(By.CSS_SELECTOR, "#checks h2")
    assert [group.text for group in groups] == ["Services", "Websites", "Network"]
    assert "6 days" in row_of(visitor, "docs")

    def strip(name):
        return tones(visitor, f"tr:has([href='#check={name}']) i")

    # The last bar is empty until the agent has recorded some of its time.
    until(lambda: (strip("shop")[-1], strip("blog")[-1]) == ("bad", "fine"))
    assert strip("shop")[0] == "fine"
    assert "bad" in strip("blog")


def check_jobs(visitor):
    assert tones(visitor, "#jobs tbody tr:first-child i")[-3:] == ["fine", "bad", "bad"]
    assert all(fact in row_of(visitor, "pg-dump") for fact in ("2 h ago", "on db-1", "in 4 h"))


def check_history(visitor):
    assert row_of(visitor, "shop is down: timeout").endswith("25 min")
    assert row_of(visitor, "web-3 is down").endswith("so far")
    assert "Planned · Affected gitea, nextcloud" in row_of(visitor, "gateway is down")
    assert "HTTP 500" not in visitor.read("#incidents")  # 17 days ago
    for _ in range(2):
        visitor.click("[aria-label=Earlier]")
    until(lambda: "HTTP 500" in visitor.read("#incidents"))
    assert "web-3" not in visitor.read("#incidents")
    visitor.click("[aria-label=Earlier]")
    visitor.until("#incidents", "No data.")  # which must not read as "no incidents"


def check_machine(visitor):
    """The outage is the only red in the chart."""
    has_red = """const canvas = document.querySelector("canvas");
        const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
        return data.some((red, index) => index % 4 === 0 && red > 200 && data[index + 1] < 100);"""
    until(lambda: visitor.evaluate(has_red))
    assert "nas is down" in visitor.read("#incidents")
    titles = visitor.driver.find_elements(By.CSS_SELECTOR, ".chart-card h2")
    assert "Fullest storage" in [title.text for title in titles]

    visitor.open("/#machine=web-3")  # what a dead machine last reported is not shown as fine
    visitor.until("#health", "Health last known")
    visitor.until("#containers", "Containers last known")
    assert set(tones(visitor, ":is(#health, #containers) .mark")) == {"gone"}


def check_one_check(visitor):
    visitor.open("/#check=shop")
    visitor.until("#notices li", "shop is down")
    visitor.until("#notices li + li", "Cause: web-3 is down.")


CHECKS = {
    "overview": check_overview,
    "checks": check_checks,
    "check": check_one_check,
    "jobs": check_jobs,
    "history": check_history,
    "machine": check_machine,
}


def test_views_show_their_content_and_are_accessible(visitor, start):
    port = free_port()
    start("-m", "tests.support.demo_cluster", "6", "--http", f"127.0.0.1:{port}", "--show=trouble")
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    for number, name in enumerate(VIEWS):
        visitor.emulate("light", **LAPTOP)
        open_view(visitor, name)
        visitor.keep(f"view-{name}")
        if name in CHECKS:
            CHECKS[name](visitor)
            open_view(visitor, name)
        visitor.emulate("dark" if number % 2 else "light", **LARGE_PHONE)
        visitor.keep(f"view-{name}-phone")
        assert visitor.evaluate("return document.documentElement.scrollWidth") == 390, name
        assert find_violations(visitor) == [], name
    assert visitor.complaints() == []


def test_incident_opens_its_period_which_can_be_moved_and_narrowed(visitor, start):
    def period():
        options = dict(parse_qsl(visitor.evaluate("return location.hash")[1:]))
        until = int(options.get("until", 0))
        return until - int(options["span"]), until

    port = free_port()
    start("-m", "tests.support.demo_cluster", "6", "--http", f"127.0.0.1:{port}", "--show=trouble")
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    visitor.emulate("light", **LAPTOP)
    open_view(visitor, "history")
    with urlopen(f"{visitor.site}/v1/incidents?about=nas") as response:
        [incident] = [each for each in json.load(response)["incidents"] if each["rule"] == "down"]
    visitor.driver.find_element(By.LINK_TEXT, "nas is down").click()
    visitor.read(".chart canvas")
    visitor.keep("incident-period")
    since, end = period()
    assert since == incident["started"] - 600
    assert end == incident["ended"] + 600

    visitor.click("[aria-label=Earlier]")
    since, earlier_end = period()
    assert earlier_end == pytest.approx(end - (earlier_end - since) / 2, abs=1)
    visitor.read(".chart canvas")
    area = visitor.driver.find_element(By.CSS_SELECTOR, ".u-over")
    quarter = area.size["width"] // 4
    ActionChains(visitor.driver).drag_and_drop_by_offset(area, quarter, 0).perform()
    length = earlier_end - since
    expected = since + length / 2, since + length * 3 / 4
    until(lambda: period() == pytest.approx(expected, abs=length / 50))
    visitor.driver.find_element(By.XPATH, "//button[normalize-space()='Hour']").click()
    visitor.until(".period h2", "Metrics last 1 h")
    assert visitor.complaints() == []


def test_problems_are_grouped_under_the_root_of_their_causes(visitor, start):
    port = free_port()
    start("-m", "tests.support.demo_cluster", "1", "--http", f"127.0.0.1:{port}", "--restless")
    until(lambda: is_listening("127.0.0.1", port))
    visitor.driver.get(f"http://127.0.0.1:{port}")
    script = """const { groupByCause } = await import("./static/views/problems.js");
        const toNotice = ([id, cause, repeats]) => ({ id, cause, repeats });
        const problems = groupByCause(arguments[0].map(toNotice));
        return problems.map(({ notice, effects }) => [notice, ...effects].map(({ id }) => id));"""
    causes = [["c", "b"], ["b", "a"], ["a", None], ["d", "gone"], ["x", "y"], ["y", "x"]]
    causes.append(["again", None, "d"])
    assert visitor.driver.execute_script(script, causes) == [["a", "c", "b"], ["d"], ["x"], ["y"]]


# Makes one machine the busiest, in every update from now on.
MAKE_BUSY_SCRIPT = """
const { clusterStore } = await import("./static/lib/cluster.js");
const [name, set] = [arguments[0], clusterStore.set.bind(clusterStore)];
clusterStore.set = (cluster) => {
  const machine = cluster.machines.get(name);
  const busy = { ...machine, values: machine.values.with(0, [101, 100, 100]) };
  set({ ...cluster, machines: new Map(cluster.machines).set(name, busy) });
};
"""
LABEL_GAPS_SCRIPT = """
const boxes = [...document.querySelectorAll("nav .label")].map((it) => it.getBoundingClientRect());
return boxes.slice(1).map(({ left }, index) => left - boxes[index].right);
"""


def test_phone_sorts_the_machines_and_narrows_a_chart(visitor, start):
    def touch(kind, *shares):
        points = [{"x": box["x"] + share * box["width"], "y": box["y"] + 20} for share in shares]
        event = {"type": f"touch{kind}", "touchPoints": points}
        visitor.driver.execute_cdp_cmd("Input.dispatchTouchEvent", event)

    port = free_port()
    start("-m", "tests.support.demo_cluster", "6", "--http", f"127.0.0.1:{port}", "--show=trouble")
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    visitor.emulate("light", **LARGE_PHONE)
    visitor.driver.execute_cdp_cmd("Emulation.setTouchEmulationEnabled", {"enabled": True})
    open_view(visitor, "overview")
    Select(visitor.driver.find_element(By.ID, "order")).select_by_visible_text("CPU")
    until(lambda: visitor.evaluate("return location.hash") == "#sort=0")
    visitor.keep("phone-order")
    visitor.click("#machines [href='#machine=nas']")
    visitor.click("#back")
    visitor.until_focused("#machines a")  # which must not freeze the order
    last = visitor.read("#machines tbody tr:last-child a")
    visitor.driver.execute_script(MAKE_BUSY_SCRIPT, last)
    visitor.until("#machines tbody tr:first-child a", last)

    visitor.click("#machines [href='#machine=nas']")
    visitor.read(".u-over")
    box = visitor.evaluate(
        """const area = document.querySelector(".u-over");
        area.scrollIntoView({ block: "center" });
        return area.getBoundingClientRect().toJSON();"""
    )
    for step in (("Start", 0.25), ("Move", 0.4), ("Move", 0.5), ("End",)):
        touch(*step)
    until(lambda: "span=" in visitor.evaluate("return location.hash"))
    options = dict(parse_qsl(visitor.evaluate("return location.hash")[1:]))
    assert int(options["span"]) == pytest.approx(900, abs=40)

    visitor.evaluate("document.documentElement.style.fontSize = '150%'")
    assert min(visitor.evaluate(LABEL_GAPS_SCRIPT)) >= 6
    visitor.keep("phone-large-text")
    assert visitor.complaints() == []
