"""The agent's page in a real browser, with real agents."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from urllib.request import urlopen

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
    until_rule_form_closes,
)
from tests.support.ports import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.browser

MAX_SCRIPT_SECONDS = 0.020  # seconds for an update of a thousand nodes
UPDATES = 10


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
    visitor.until("#back", "3 of 5 machines are fine")
    for colours in ("light", "dark"):
        visitor.emulate(colours, **PHONE)
        visitor.until_legible()
        visitor.press("3 of 5 machines are fine")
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
    start(
        "-m",
        "priomon_node",
        "run",
        "--name",
        "desk",
        *ignore_host_usage(tmp_path),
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
    until(lambda: "Last contact" in visitor.read("main"))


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
    visitor.until("#checks a", "shop on ")
    visitor.keep("own-checks")
    visitor.click("#checks a")
    visitor.until("#check .actions", "To change or remove this check, edit the settings of")
    visitor.until("#silence", "Silence shop")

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
    assert not visitor.read("#headline").strip()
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
    until(lambda: not visitor.read("#connection"))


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
        assert not visitor.read("#silence")  # only once the alert is open
        visitor.press("web-3 is down.")
        visitor.until("#silence", "Silence web-3")
        visitor.tab_to("Silence web-3")
        visitor.strike(Keys.ENTER)

    log_in("reader")
    assert visitor.read("#silence code") == "priomon alerts silence web-3 --for 1h"
    visitor.keep("silence-command")
    visitor.press("Copy")
    visitor.until("#silence button", "Copied")
    visitor.click("#back")
    until(visitor.driver.find_element(By.ID, "find").is_displayed)
    visitor.driver.find_element(By.ID, "find").send_keys(Keys.CONTROL, "v")
    assert (
        visitor.driver.find_element(By.ID, "find").get_property("value")
        == "priomon alerts silence web-3 --for 1h"
    )

    log_in("commander")
    visitor.keep("silence")
    visitor.tab_to("1 day")
    visitor.strike(Keys.ENTER)
    visitor.until("#silence", "web-3 is silenced for 24 h")
    visitor.until_focused("#silence summary")
    visitor.strike(Keys.ENTER)
    for colours in ("light", "dark"):
        visitor.emulate(colours, **PHONE)
        visitor.until_legible()
        visitor.keep(f"silenced-{colours}")
    visitor.press("End silence")
    visitor.until("#silence", "Silence web-3")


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
    visitor.click("#back")
    visitor.until("#day", "Last 24 hours")
    until(lambda: "web-3 is down." in visitor.read("#day"))
    for colours in ("light", "dark"):
        visitor.emulate(colours)
        visitor.until_legible()
        visitor.keep(f"day-{colours}")
    visitor.click("#day a")
    until(lambda: "machine=" in visitor.driver.current_url)
    until(lambda: not visitor.read("#day"))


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
        assert not visitor.read("#forget")
        visitor.press("web-3 is down.")
        visitor.until("#forget", "Remove web-3")
        visitor.tab_to("Remove web-3")
        visitor.strike(Keys.ENTER)

    log_in("reader")
    until(lambda: visitor.driver.find_elements(By.CSS_SELECTOR, "#forget code"))
    assert visitor.read("#forget code") == "priomon forget web-3"
    visitor.keep("forget-command")
    log_in("commander")
    until(lambda: visitor.driver.find_elements(By.CSS_SELECTOR, "#forget button"))
    for colours in ("light", "dark"):
        visitor.emulate(colours)
        visitor.until_legible()
        visitor.keep(f"forget-{colours}")
    visitor.press("Remove web-3")
    until(lambda: "5 machines are fine" in visitor.read("#headline"))
    until(
        lambda: (
            "web-3" not in visitor.read("#machines")
            and "web-3 is down." not in visitor.read("#notices")
        )
    )
    until(lambda: "web-3 is down." in visitor.read("#day"))  # what happened is not forgotten
    visitor.keep("forgotten")


def test_admin_can_edit_channels_and_rules(visitor: Visitor, start: Start, tmp_path: Path) -> None:
    port, options = free_port(), []
    for option, secret in (
        ("http-token-file", "reader"),
        ("http-command-token-file", "commander"),
        ("key-file", "k" * 43 + "="),
    ):
        (tmp_path / option).write_text(secret)
        (tmp_path / option).chmod(0o600)
        options += [f"--{option}", str(tmp_path / option)]
    start("-m", "tests.support.demo_cluster", "6", "--http", f"127.0.0.1:{port}", *options)
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))

    def log_in(password: str) -> None:
        visitor.driver.delete_all_cookies()
        visitor.open("/login")
        enter_password(visitor, password)
        visitor.until("#alerting", "Notifications")
        visitor.click("#alerting summary")
        visitor.until("#alerting ul", "No channels yet")

    log_in("reader")
    assert "priomon alerts notify ntfy:my-secret-topic" in visitor.read("#alerting")
    visitor.keep("alerting-commands")
    log_in("commander")
    visitor.driver.find_element(By.NAME, "add").send_keys("command:siren\n")
    visitor.until("#alerting [role=alert]", "That did not work: command runs code")
    visitor.driver.find_element(By.NAME, "add").clear()
    visitor.driver.find_element(By.NAME, "add").send_keys(
        f"http://127.0.0.1:{free_port()}/secret\n"
    )
    visitor.until("#alerting ul", "http 127.0.0.1")
    visitor.press("Test")
    until(lambda: "127.0.0.1: Connection refused" in visitor.read("#alerting ul"))
    visitor.press("Add rule")
    for name, words in {"rule": "memory_full", "above": "90", "nodes": "db-*"}.items():
        visitor.driver.find_element(By.NAME, name).send_keys(words)
    visitor.press("Save rule")
    until_rule_form_closes(visitor)
    until(
        lambda: (
            "warning: memory is 90% or above, for 5 min (db-*)"
            in visitor.read("#alerting").replace("\n", " ")
        )
    )
    visitor.click("//li[contains(., 'db-*')]/button[.='Edit']", By.XPATH)
    assert visitor.driver.find_element(By.NAME, "nodes").get_property("value") == "db-*"
    visitor.driver.find_element(By.NAME, "severity").send_keys("critical")
    visitor.press("Save rule")
    until_rule_form_closes(visitor)
    until(lambda: "critical: memory is 90% or above, for 5 min (db-*)" in visitor.read("#alerting"))
    visitor.press("Add rule")
    for colours in ("light", "dark"):
        visitor.emulate(colours)
        visitor.until_legible()
        visitor.keep(f"alerting-{colours}")
    edges = (
        "return [...document.querySelectorAll(arguments[0])].map((each) => "
        "Math.round(each.getBoundingClientRect().left))"
    )
    for width in (600, 700, 800, 900):
        visitor.emulate("light", **PHONE | {"width": width, "deviceScaleFactor": 1})
        visitor.keep(f"alerting-{width}")
        assert len({*visitor.driver.execute_script(edges, "#alerting li span")}) == 1
        # The fields are aligned in columns.
        assert len({*visitor.driver.execute_script(edges, "#alerting label > *")}) <= 4
    visitor.emulate("light", **PHONE)
    assert (
        visitor.driver.execute_script("return document.documentElement.scrollWidth")
        == PHONE["width"]
    )
    visitor.keep("alerting-phone")
    visitor.press("Remove")
    visitor.press("Cancel")
    visitor.press("Remove")
    visitor.keep("alerting-remove-phone")
    second_click = """
        const [original, requests] = [fetch, []];
        window.fetch = (url) => requests.push(url);
        const confirm = document.querySelector("#alerting [aria-label^='Remove for all']");
        confirm.dispatchEvent(new MouseEvent("click", { detail: 2 }));
        window.fetch = original;
        return requests;
    """
    assert visitor.driver.execute_script(second_click) == []  # a double click does not confirm
    visitor.press("Remove for all machines")
    visitor.until("#alerting ul", "No channels yet")
    log_in("reader")  # a read-only user sees commands instead of forms
    assert (
        visitor.driver.execute_script("return document.documentElement.scrollWidth")
        == PHONE["width"]
    )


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
    visitor.open("/")
    visitor.until("#session", "Log in as admin")
    visitor.click("#session a")
    visitor.until("#hint", "Enter the read-only password")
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
    visitor.click("//ul[@id='notices']/li[contains(., '/srv/films')]/button", By.XPATH)
    until(lambda: "1 day" in visitor.read("#silence") and "3.9 TB of 4 TB" in visitor.read("#one"))
    for colours in ("light", "dark"):
        visitor.emulate(colours, **PHONE)
        visitor.until_legible()
        assert (
            visitor.driver.execute_script("return document.documentElement.scrollWidth")
            == PHONE["width"]
        )
        visitor.keep(f"admin-phone-{colours}")
    visitor.press("1 day")
    visitor.until("#silence", "/srv/films on ")
    with urlopen(f"{visitor.site}/v1/alerts") as response:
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
    visitor.until("#invite", "Add a machine")
    visitor.click("#invite summary")
    visitor.press("Create invitation")
    # This agent gossips on loopback, where no other machine can reach it.
    visitor.until("#invite [role=alert]", "That did not work")
    visitor.press("Log out")
    visitor.until("#session", "Log in as admin")


def test_updates_of_a_thousand_machines_need_little_script_time(
    visitor: Visitor, start: Start
) -> None:
    port = free_port()
    start("-m", "tests.support.demo_cluster", "1000", "--http", f"127.0.0.1:{port}", "--restless")
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    visitor.open("/")
    visitor.until("#headline", "All 1000 machines are fine")
    visitor.driver.execute_cdp_cmd("Performance.enable", {"timeDomain": "threadTicks"})

    def spent() -> tuple[float, float]:
        """The time, and the processor time that scripts have taken; both in seconds."""
        found = {
            each["name"]: each["value"]
            for each in visitor.driver.execute_cdp_cmd("Performance.getMetrics", {})["metrics"]
        }
        return found["Timestamp"], found["ScriptDuration"]

    began, before = spent()
    until(lambda: spent()[0] > began + UPDATES)
    ended, after = spent()
    assert (after - before) / (
        ended - began
    ) < MAX_SCRIPT_SECONDS  # there is an update every second
