"""Checks and a machine's health on the page, in a real browser with real agents."""

import asyncio
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from priomon_monitor.health.container_history import ContainerHistory, Point
from priomon_monitor.health.inspection.usage import Usage
from priomon_node.network.keys import Key, write_key
from tests.support.browser import PHONE
from tests.support.fake_host import container
from tests.support.inspected_agent import report_as_root_service, start_inspecting_agent
from tests.support.page_browser import is_listening, log_in_as_admin, log_in_as_reader
from tests.support.ports import free_port
from tests.support.sample_status import MARKUP
from tests.support.waiting import until

pytestmark = pytest.mark.browser

DESKTOP = {"width": 1280, "height": 900, "deviceScaleFactor": 1, "mobile": False}


class BadGateway(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(502)

    def log_message(self, *_):
        pass


@pytest.fixture
def broken_site():
    """Yield the URL of a server that responds with HTTP 502."""
    with ThreadingHTTPServer(("127.0.0.1", 0), BadGateway) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


@pytest.fixture
def key(tmp_path):
    """Return a cluster key, which is also in the file `key`."""
    key = Key.generate()
    write_key(tmp_path / "key", key)
    return key


def check_appearance(visitor, name):
    """Save screenshots, and check the contrast and that the page does not scroll sideways."""
    for device, colours, size in (("desktop", "light", DESKTOP), ("phone", "dark", PHONE)):
        visitor.emulate(colours, **size)
        visitor.until_legible()
        width = visitor.driver.execute_script("return document.documentElement.scrollWidth")
        assert width <= size["width"]
        visitor.keep(f"{name}-{device}")


def test_admin_silences_pauses_and_removes_a_check_on_a_phone(
    visitor, start, key, broken_site, tmp_path
):
    gossip, port = free_port(), free_port()
    for number, name in enumerate(("pi", "nas", "vps"), start=2):
        start(
            *("-m", "priomon_node", "run", "--name", name, "--key-file", str(tmp_path / "key")),
            *("--bind", f"127.0.0.{number}:{gossip}", "--seeds", f"127.0.0.2:{gossip}"),
            *("--http", f"127.0.0.1:{port}" if name == "pi" else "off"),
            *("--check-networks", "127.0.0.1/32"),
        )
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    visitor.emulate("light", **PHONE)

    log_in_as_reader(visitor, key)
    until(lambda: "3 machines" in visitor.read("#headline"))

    log_in_as_admin(visitor, key)
    name = "shop"
    script = """const { send } = await import("./static/lib/api.js");
        await send("v1/checks", { name: arguments[0], target: arguments[1] });"""
    visitor.driver.execute_script(script, name, broken_site)
    visitor.open(f"/#check={name}")
    until(lambda: visitor.read("#results").count("HTTP 502") == 3)
    assert all(machine in visitor.read("#results") for machine in ("pi", "nas", "vps"))

    visitor.until("#notices", f"{name} is down: 127.0.0.1")
    visitor.until("#lead", "Down")
    check_appearance(visitor, "check")
    visitor.click("#back")
    visitor.until("#checks td.state", "Down")
    until(lambda: "(seen from 3 of 3 machines)" in visitor.read("#checks"))
    check_appearance(visitor, "checks")
    visitor.click(".brand")
    until(lambda: visitor.read("#headline").endswith("; 1 check is failing"))

    visitor.click(f"[aria-label^='Silence: {name}']")
    visitor.press("1 hour")
    visitor.until_gone("dialog")
    visitor.open(f"/#check={name}")
    until(lambda: f"{name} is silenced until " in visitor.read("#notices"))
    visitor.tab_to("Pause")
    visitor.strike(Keys.ENTER)
    visitor.press(f"Pause {name}")
    visitor.until("#lead", "Paused")
    assert visitor.driver.switch_to.active_element.text == "Resume"
    visitor.press("Remove")
    second_click = """
        const [original, requests] = [fetch, []];
        window.fetch = (url) => requests.push(url);
        document.querySelector(".danger").dispatchEvent(new MouseEvent("click", { detail: 2 }));
        window.fetch = original;
        return requests;
    """
    visitor.until("dialog", f"Remove {name}?")
    assert visitor.driver.execute_script(second_click) == []  # a double click does not confirm
    visitor.press(f"Remove {name}")
    visitor.until("#checks", "No checks yet")


def test_machine_page_shows_facts_and_health_and_admin_accepts_a_problem(
    visitor, start, key, tmp_path
):
    port = free_port()
    start(
        *("-m", "tests.support.demo_cluster", "7", "--http", f"127.0.0.1:{port}"),
        *("--key-file", str(tmp_path / "key"), "--health", "--checks", "down"),
    )
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))

    log_in_as_reader(visitor, key)
    visitor.open("/#machine=web-1")
    until(lambda: all(MARKUP in visitor.read(part) for part in ("#health", "#busiest", "#notices")))
    assert not visitor.driver.find_elements(By.CSS_SELECTOR, "img, #health button")

    log_in_as_admin(visitor, key)
    until(lambda: "md0 on nas is degraded: 1 of 2 disks" in visitor.read("#machines"))
    check_appearance(visitor, "front")
    visitor.open("/#machine=nas")
    until(lambda: "Accept" in visitor.read("#health") and "of 16 GB" in visitor.read("#metrics"))
    assert visitor.read(".findings li").startswith("Failing: md0")
    assert "Reboot\npending" in visitor.read("#facts")
    until(lambda: "jellyfin" in visitor.read("#busiest"))
    check_appearance(visitor, "health")

    visitor.tab_to("Accept")
    visitor.strike(Keys.ENTER)
    visitor.until("#health .accepted button", "Undo")
    assert "md0 is degraded" in visitor.read("#health .accepted")
    assert visitor.driver.switch_to.active_element.text == "Undo"
    until(lambda: "md0" not in visitor.read("#notices"))
    visitor.until_legible()
    visitor.keep("health-accepted-phone")


def test_machine_page_lists_containers_and_charts_the_selected_one(visitor, tmp_path):
    async def record_an_hour():
        history = ContainerHistory(tmp_path / "state/containers")
        for step in range(13):
            sample = Point(100, step % 4, 2 * (step % 4), 1e9, 1.2e9)
            await history.record({"jellyfin": sample}, time.time() - 300 * (12 - step))

    asyncio.run(record_an_hour())
    items = [container("jellyfin"), container("paperless", "stopped"), container(MARKUP)]
    report_as_root_service(
        tmp_path / "root", items, usage=[Usage("container", "jellyfin", 3.4, 10**9)]
    )
    options = ("--state-dir", str(tmp_path / "state"))
    agent = start_inspecting_agent(tmp_path / "root", "nas", *options, is_quick=True)
    try:
        until(lambda: agent.nodes()["nas"]["health"])
        visitor.site = f"http://127.0.0.1:{agent.http}"
        visitor.open("/#machine=nas")
        until(lambda: "paperless\nstopped" in visitor.read("#containers"))
        assert MARKUP in visitor.read("#containers")
        assert "2 running, 1 stopped" in visitor.read("#health")
        visitor.press("jellyfin")
        until(lambda: len(visitor.driver.find_elements(By.CSS_SELECTOR, "#containers canvas")) == 2)
        check_appearance(visitor, "containers")
    finally:
        agent.end()
