"""The agent's page in a real browser, with real agents."""

from __future__ import annotations

import json
import subprocess
import sys
from collections import Counter
from pathlib import Path
from urllib.request import Request, urlopen

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from priomon_node.network.keys import Key, write_key
from priomon_node.network.tokens import Permission, derive_token
from tests.support.browser import PHONE, Visitor
from tests.support.page_browser import (
    Start,
    enter_password,
    ignore_host_usage,
    is_listening,
    log_in_as_reader,
)
from tests.support.passwords import reader_headers
from tests.support.ports import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.browser

MAX_CALLS_PER_MACHINE = 45  # of JavaScript functions per update; rendering a row takes hundreds
UPDATES = 6
# Makes the page get an update of all machines at each call of `deliverUpdate`, and never time out.
# A late update would make it draw a lost connection, which takes as many calls as an update.
MANUAL_UPDATES_SCRIPT = """{
  const later = setTimeout;
  window.setTimeout = (action, delay, ...rest) => delay >= 1000 ? 0 : later(action, delay, ...rest);
  window.EventSource = class {
    addEventListener(_, listener) {
      window.deliverUpdate = async () => {
        listener({ data: await (await fetch("v1/live?once")).text() });
        await new Promise(requestAnimationFrame);
      };
    }
    close() {}
  };
}"""
READER = {"authorization": "Bearer reader"}


def test_page_shows_failures_and_fails_over_to_another_agent(
    visitor: Visitor, start: Start, tmp_path: Path
) -> None:
    write_key(tmp_path / "key", Key.generate())
    password = tmp_path / "token"
    password.write_text("reader\n")
    password.chmod(0o600)
    gossip, http = free_port(), free_port()
    agents = {}
    config = ignore_host_usage(tmp_path)
    # All on this machine, each with an address of its own.
    for number, name in enumerate(("pi", "nas", "web", "db", "gpu"), 2):
        places = (
            "--bind",
            f"127.0.0.{number}:{gossip}",
            "--http",
            f"127.0.0.{number}:{http}",
            "--seeds",
            f"127.0.0.2:{gossip}",
        )
        options = (
            "--name",
            name,
            "--period",
            "0.2",
            "--key-file",
            str(tmp_path / "key"),
            "--http-token-file",
            str(password),
        )
        agents[name] = start("-m", "priomon_node", "run", *places, *options, *config)
    visitor.site = f"http://127.0.0.2:{http}"

    until(lambda: is_listening("127.0.0.2", http))
    visitor.open("/")
    enter_password(visitor, "guess")
    visitor.until("#wrong", "Wrong password")
    visitor.keep("login")
    enter_password(visitor, "reader")
    visitor.until("#headline", "All 5 machines are fine")
    until(lambda: visitor.driver.title == "All 5 machines are fine")

    agents["web"].kill()
    visitor.until("#headline", "4 of 5 machines are fine")
    until(lambda: visitor.driver.title == "4 of 5 machines are fine")
    visitor.keep("down")
    said = "web answers, but PrioMon does not run there."
    until(lambda: said in visitor.read("#notices"))  # a moment later, because an alert has to last
    visitor.press(said)
    visitor.until("#headline", "web")
    visitor.until("#lead", "Down for")
    visitor.keep("machine")

    agents["pi"].kill()
    until(lambda: visitor.evaluate("return location.origin") != visitor.site)
    visitor.until("#headline", "web")  # the same machine is open, and nobody asked for the password
    visitor.until("nav .badge", "3/5")
    for colours in ("light", "dark"):
        visitor.emulate(colours, **PHONE)
        visitor.until_legible()
        visitor.click("#back")
        visitor.until("#headline", "3 of 5 machines are fine")
        visitor.until_legible()
        assert (
            visitor.driver.execute_script("return document.documentElement.scrollWidth")
            == PHONE["width"]
        )
        visitor.keep(f"phone-{colours}")
        visitor.driver.back()
        visitor.until("#headline", "web")


def test_machine_named_dot_dot_shows_its_details(
    visitor: Visitor, start: Start, tmp_path: Path
) -> None:
    gossip, port = free_port(), free_port()
    no_host_alerts = ignore_host_usage(tmp_path)
    start(
        "-m",
        "priomon_node",
        "run",
        "--name",
        "desk",
        *no_host_alerts,
        "--bind",
        f"127.0.0.2:{gossip}",
        "--http",
        f"127.0.0.2:{port}",
    )
    start(
        "-m",
        "priomon_node",
        "run",
        "--name",
        "..",
        *no_host_alerts,
        "--bind",
        f"127.0.0.3:{gossip}",
        "--http",
        "off",
        "--seeds",
        f"127.0.0.2:{gossip}",
    )
    visitor.site = f"http://127.0.0.2:{port}"
    until(lambda: is_listening("127.0.0.2", port))
    visitor.open("/")
    visitor.until("#headline", "Both machines are fine")
    visitor.press("..")
    visitor.until("#headline", "..")
    visitor.click("#details summary")
    until(lambda: "Last contact" in visitor.read("#details"))


def test_check_results_are_shown_as_words(visitor: Visitor, start: Start, tmp_path: Path) -> None:
    port, settings = free_port(), tmp_path / "agent.yaml"
    settings.write_text('metrics: {blog: {check: "true"}, shop: {check: "false"}}')
    start(
        "-m",
        "priomon_node",
        "run",
        "--name",
        "desk",
        "--config",
        str(settings),
        "--bind",
        f"127.0.0.2:{free_port()}",
        "--http",
        f"127.0.0.2:{port}",
    )
    visitor.site = f"http://127.0.0.2:{port}"
    until(lambda: is_listening("127.0.0.2", port))
    # A result reaches the list of checks up to a second after the metrics, so wait for the list.
    visitor.open("/")
    until(lambda: visitor.read("#headline").endswith("; 1 check is failing"))
    visitor.click("nav a[href='#page=checks']")
    visitor.until("#checks a", "shop on ")
    visitor.keep("own-checks")
    visitor.click("#checks a")
    until(lambda: "To change or remove this check, edit the settings of" in visitor.read("main"))
    visitor.press("Silence")
    visitor.until("dialog", "Silence shop")

    visitor.open("/#machine=desk")
    until(lambda: "Blog\nok" in visitor.read("main") and "Shop\nfailing" in visitor.read("main"))
    assert visitor.read("#metrics").count("failing") == 1  # the unit of a check is not shown
    shown = subprocess.run(
        [sys.executable, "-m", "priomon", "show", "--url", visitor.site],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    values, *_, checks = shown.split("\n\n")
    assert [
        line.split()[2:4] for line in values.splitlines() if "blog" in line or "shop" in line
    ] == [["ok", "-"], ["failing", "-"]]
    assert "✗ shop on " in checks


def test_page_reloads_after_a_script_fails_to_load(visitor: Visitor, start: Start) -> None:
    port = free_port()
    start("-m", "tests.support.demo_cluster", "3", "--http", f"127.0.0.1:{port}")
    until(lambda: is_listening("127.0.0.1", port))
    visitor.driver.execute_cdp_cmd("Network.enable", {})
    visitor.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["*/format.js"]})
    visitor.driver.get(f"http://127.0.0.1:{port}")
    assert not visitor.read("#app")
    visitor.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": []})
    visitor.until("#headline", "All 3 machines")


def test_page_waits_for_a_restarting_agent(visitor: Visitor, start: Start) -> None:
    port = free_port()
    words = ("-m", "tests.support.demo_cluster", "3", "--http", f"127.0.0.1:{port}")
    agent = start(*words)
    until(lambda: is_listening("127.0.0.1", port))
    visitor.driver.execute_cdp_cmd("Network.enable", {})
    visitor.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["*/format.js"]})
    # Hold the page's requests, or it might be in the middle of a reload when the agent is killed.
    hold_requests = """{
      const originalFetch = fetch;
      const released = new Promise((resolve) => (window.releaseRequests = resolve));
      window.fetch = (url, options) => released.then(() => originalFetch(url, options));
    }"""
    script = visitor.driver.execute_cdp_cmd(
        "Page.addScriptToEvaluateOnNewDocument", {"source": hold_requests}
    )
    visitor.driver.get(f"http://127.0.0.1:{port}")
    visitor.driver.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", script)
    agent.kill()
    agent.wait()
    visitor.driver.execute_script("releaseRequests()")
    visitor.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": []})
    tried = (
        "return performance.getEntriesByType('resource').filter(({ name }) => "
        "name.endsWith('page.js')).length"
    )
    before = visitor.driver.execute_script(tried)
    until(lambda: visitor.driver.execute_script(tried) > before + 1)
    start(*words)
    visitor.until("#headline", "All 3 machines")


def test_page_polls_if_event_stream_is_blocked(visitor: Visitor, start: Start) -> None:
    port = free_port()
    start("-m", "tests.support.demo_cluster", "3", "--http", f"127.0.0.1:{port}")
    until(lambda: is_listening("127.0.0.1", port))
    # Simulate a proxy that buffers responses.
    silent = "window.EventSource = class extends EventTarget { close() {} };"
    visitor.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": silent})
    visitor.driver.get(f"http://127.0.0.1:{port}")
    visitor.until("#headline", "All 3 machines")


def test_login_explains_that_cookies_are_needed(
    visitor: Visitor, start: Start, tmp_path: Path
) -> None:
    port, token = free_port(), tmp_path / "token"
    token.write_text("reader")
    token.chmod(0o600)
    start(
        "-m",
        "tests.support.demo_cluster",
        "3",
        "--http",
        f"127.0.0.1:{port}",
        "--http-token-file",
        str(token),
    )
    until(lambda: is_listening("127.0.0.1", port))
    visitor.driver.execute_cdp_cmd("Emulation.setDocumentCookieDisabled", {"disabled": True})
    visitor.driver.get(f"http://127.0.0.1:{port}")
    visitor.until("#wrong", "This page needs a cookie")
    visitor.keep("login-without-cookies")


NO_STREAM = """
window.EventSource = class {
  constructor() { setTimeout(() => this.onerror()); }
  addEventListener() {}
  close() {}
};
const pass = fetch;
window.fetch = (url, options) =>
  (window.fault && url.endsWith("?once") ? window.fault(options) : pass(url, options));
"""
FAULTS = {
    "hangs": (
        "(options) => new Promise((_, fail) => options?.signal?.addEventListener('abort', fail))"
    ),
    "answers with a page of its own": "async () => new Response('<html>Please log in</html>')",
}


@pytest.mark.parametrize("fault", FAULTS)
def test_polling_page_reports_proxy_failure_and_recovers(
    visitor: Visitor, start: Start, fault: str
) -> None:
    port = free_port()
    start("-m", "tests.support.demo_cluster", "6", "--http", f"127.0.0.1:{port}")
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    script = visitor.driver.execute_cdp_cmd(
        "Page.addScriptToEvaluateOnNewDocument", {"source": NO_STREAM}
    )
    visitor.open("/")
    visitor.driver.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", script)
    visitor.until("#notices", "web-3 is down.")
    visitor.driver.execute_script(f"window.fault = {FAULTS[fault]}")
    visitor.until("#connection", "No updates are arriving from this machine. The values shown are")
    visitor.keep("polling-fails")
    visitor.driver.execute_script("window.fault = null")
    visitor.until_gone("#connection")


def test_admin_can_silence_alerts_and_read_only_user_is_shown_the_cli_command(
    visitor: Visitor, start: Start, tmp_path: Path
) -> None:
    port = free_port()
    options = []
    for option, token in (
        ("--http-token-file", "reader"),
        ("--http-command-token-file", "commander"),
    ):
        (tmp_path / token).write_text(token)
        (tmp_path / token).chmod(0o600)
        options += [option, str(tmp_path / token)]
    start("-m", "tests.support.demo_cluster", "6", "--http", f"127.0.0.1:{port}", *options)
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))

    def log_in(password: str) -> None:
        visitor.driver.delete_all_cookies()
        visitor.open("/login")
        enter_password(visitor, password)
        visitor.until("#notices", "web-3 is down.")
        visitor.press("web-3 is down.")
        visitor.until("#headline", "web-3")
        visitor.tab_to("Silence")
        visitor.strike(Keys.ENTER)
        visitor.until("dialog", "Silence web-3")

    log_in("reader")
    assert visitor.read("dialog code") == "priomon alerts silence web-3 --for 1h"
    visitor.keep("silence-command")
    visitor.press("Copy")
    visitor.until("dialog .command button", "Copied")
    visitor.strike(Keys.ESCAPE)  # closes the dialog, but not the machine
    visitor.click("#back")
    visitor.until("#machines", "Machine")
    visitor.driver.find_element(By.ID, "find").send_keys(Keys.CONTROL, "v")
    assert (
        visitor.driver.find_element(By.ID, "find").get_property("value")
        == "priomon alerts silence web-3 --for 1h"
    )

    log_in("commander")
    visitor.keep("silence")
    visitor.tab_to("1 day")
    visitor.strike(Keys.ENTER)
    until(lambda: "web-3 is silenced until " in visitor.read("#notices"))
    visitor.until("#notices .badge", "Silenced")
    visitor.until_focused(".view-header button")
    with urlopen(Request(f"{visitor.site}/v1/silences", headers=READER)) as response:
        assert 86_000 < json.load(response)["silences"][0]["seconds"] <= 86_400
    for colours in ("light", "dark"):
        visitor.emulate(colours, **PHONE)
        visitor.until_legible()
        visitor.keep(f"silenced-{colours}")
    visitor.press("End silence")
    until(lambda: "silenced" not in visitor.read("#notices").lower())


def test_machine_link_survives_login_and_timeline_lists_events(
    visitor: Visitor, start: Start, tmp_path: Path
) -> None:
    port, token = free_port(), tmp_path / "token"
    token.write_text("reader")
    token.chmod(0o600)
    start(
        "-m",
        "tests.support.demo_cluster",
        "6",
        "--http",
        f"127.0.0.1:{port}",
        "--http-token-file",
        str(token),
    )
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    visitor.open("/#machine=web-3")
    visitor.until("#hint", "This machine uses token files")
    visitor.driver.find_element(By.NAME, "password").send_keys("guess\n")
    visitor.until("#wrong", "Wrong password")
    visitor.driver.find_element(By.NAME, "password").send_keys("reader\n")
    visitor.until("#headline", "web-3")
    visitor.click("nav a[href='#page=history']")
    until(lambda: "web-3 is down." in visitor.read("#events"))
    for colours in ("light", "dark"):
        visitor.emulate(colours)
        visitor.until_legible()
        visitor.keep(f"day-{colours}")
    visitor.click("#events a")
    until(lambda: "machine=" in visitor.driver.current_url)
    visitor.until_gone("#events")


def test_admin_can_remove_a_dead_machine(visitor: Visitor, start: Start, tmp_path: Path) -> None:
    port, options = free_port(), []
    for option, token in (
        ("--http-token-file", "reader"),
        ("--http-command-token-file", "commander"),
    ):
        (tmp_path / token).write_text(token)
        (tmp_path / token).chmod(0o600)
        options += [option, str(tmp_path / token)]
    start("-m", "tests.support.demo_cluster", "6", "--http", f"127.0.0.1:{port}", *options)
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))

    def log_in(password: str) -> None:
        visitor.driver.delete_all_cookies()
        visitor.open("/login")
        enter_password(visitor, password)
        until(lambda: "web-3 is down." in visitor.read("#notices"))
        assert "of 6 machines" in visitor.read("#headline")
        visitor.press("web-3 is down.")
        visitor.until("#headline", "web-3")
        visitor.tab_to("Remove")
        visitor.strike(Keys.ENTER)
        visitor.until("dialog", "Remove web-3?")

    log_in("reader")
    assert visitor.read("dialog code") == "priomon forget web-3"
    visitor.keep("forget-command")
    log_in("commander")
    for colours in ("light", "dark"):
        visitor.emulate(colours)
        visitor.until_legible()
        visitor.keep(f"forget-{colours}")
    visitor.press("Remove web-3")
    until(lambda: "5 machines are fine" in visitor.read("#headline"))
    until(lambda: "web-3" not in visitor.read("main"))
    visitor.open("/#page=history")
    until(lambda: "web-3 is down." in visitor.read("#events"))  # what happened is not forgotten
    visitor.keep("forgotten")


def test_admin_silences_one_disk_on_a_phone(visitor, start, tmp_path):
    port, key = free_port(), Key.generate()
    write_key(tmp_path / "key", key)
    start(
        "-m",
        "tests.support.demo_cluster",
        "6",
        "--http",
        f"127.0.0.1:{port}",
        "--key-file",
        str(tmp_path / "key"),
        "--full-disks",
    )
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    visitor.emulate("light", **PHONE)
    log_in_as_reader(visitor, key)
    visitor.click("#session a")
    visitor.until("#hint", "Enter the read password")
    visitor.driver.find_element(By.NAME, "password").send_keys(
        f"{derive_token(key, Permission.COMMAND)}\n"
    )
    visitor.until("#session", "Logged in as admin")

    until(
        lambda: (
            "/srv/films" in visitor.read("#notices") and "/srv/photos" in visitor.read("#notices")
        )
    )
    visitor.keep("admin-phone-list")
    visitor.click("//ul[@id='notices']/li[contains(., '/srv/films')]//button", By.XPATH)
    visitor.until("dialog option:checked", "Only /srv/films")
    for colours in ("light", "dark"):
        visitor.emulate(colours, **PHONE)
        visitor.until_legible()
        assert (
            visitor.driver.execute_script("return document.documentElement.scrollWidth")
            == PHONE["width"]
        )
        visitor.keep(f"admin-phone-{colours}")
    visitor.press("1 day")
    visitor.until_gone("dialog")
    visitor.open("/#machine=web-4")
    until(lambda: "/srv/films on web-4 is silenced" in visitor.read("#notices"))
    until(lambda: "3.9 TB of 4 TB" in visitor.read("#filesystems"))
    with urlopen(
        Request(f"{visitor.site}/v1/alerts", headers=reader_headers(tmp_path / "key"))
    ) as response:
        alerts = [
            alert
            for alert in json.load(response)["alerts"]
            if alert["subject"]["name"].startswith("/srv/")
        ]
    silenced = {
        alert["subject"]["name"]: alert["silenced"]
        for alert in alerts
        if alert["rule"] == "disk_full"
    }
    assert (silenced["/srv/films"], silenced["/srv/photos"]) == (True, False)

    visitor.click("#back")
    visitor.click("[aria-label='Add a machine']")
    visitor.press("Create invitation")
    # This agent gossips on loopback, where no other machine can reach it.
    visitor.until("dialog [role=alert]", "That did not work")
    visitor.click("dialog [aria-label=Close]")
    visitor.click("#session button")
    visitor.until("#hint", "Enter the read password")


def test_updates_of_a_thousand_machines_need_few_function_calls(
    visitor: Visitor, start: Start
) -> None:
    port = free_port()
    start("-m", "tests.support.demo_cluster", "1000", "--http", f"127.0.0.1:{port}", "--restless")
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    source = {"source": MANUAL_UPDATES_SCRIPT}
    visitor.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", source)
    visitor.open("/")

    def update():
        visitor.driver.execute_async_script("deliverUpdate().then(arguments[0])")
        return visitor.read("#headline")

    until(lambda: visitor.evaluate("return !!window.deliverUpdate"))
    until(lambda: update() == "All 1000 machines are fine")
    visitor.driver.execute_cdp_cmd("Profiler.enable", {})
    visitor.driver.execute_cdp_cmd("Profiler.startPreciseCoverage", {"callCount": True})
    visitor.driver.execute_async_script(
        f"for (let i = 0; i < {UPDATES}; i++) await deliverUpdate(); arguments[0]()"
    )
    calls = Counter()
    for script in visitor.driver.execute_cdp_cmd("Profiler.takePreciseCoverage", {})["result"]:
        for function in script["functions"]:
            calls[function["functionName"]] += function["ranges"][0]["count"]
    assert calls["#receive"] == UPDATES
    assert calls.total() / UPDATES < 1000 * MAX_CALLS_PER_MACHINE

    # Only the rows near the screen exist, but scrolling and going back reach all of them.
    for layout in ("tiles", "rows"):
        visitor.open(f"/#sort=name&view={layout}")
        visitor.until(f".{layout} #machines tbody a", "backup")
        assert visitor.evaluate("return document.querySelectorAll('tr').length") < 300
        visitor.driver.execute_script("scrollTo(0, 1e6)")
        visitor.until("#machines tbody tr:last-child a", "web-4")
        if layout == "tiles":
            visitor.driver.execute_script("scrollTo(0, 0)")
    visitor.press("web-4")
    visitor.until("#headline", "web-4")
    visitor.strike(Keys.ESCAPE)
    visitor.until_focused("tbody tr:last-child a[href='#machine=web-4']")


def test_update_during_a_navigation_keeps_the_way_back(visitor: Visitor, start: Start) -> None:
    port = free_port()
    start("-m", "tests.support.demo_cluster", "20", "--http", f"127.0.0.1:{port}", "--restless")
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    visitor.open("/#sort=name")
    visitor.until("#machines tbody a", "backup")

    # The browser changes the URL at once, and reports that later. An update arrives in between.
    visitor.driver.execute_script("history.pushState(null, '', '#machine=backup')")
    values = visitor.read("#machines")
    until(lambda: visitor.read("#machines") != values)
    visitor.driver.execute_script("dispatchEvent(new Event('hashchange'))")
    visitor.until("#headline", "backup")
    assert visitor.evaluate("return document.getElementById('back').hash") == "#sort=name"
