"""Logging in and out in a real browser, with two windows and a failover."""

import pytest

from priomon_node.network.keys import Key, write_key
from tests.support.agent_server import run
from tests.support.browser import PHONE
from tests.support.page_browser import ignore_host_usage, is_listening, log_in_as_admin
from tests.support.ports import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.browser


def test_logout_after_a_failover_ends_the_login_in_all_windows(visitor, start, tmp_path):
    key, key_file = Key.generate(), tmp_path / "key"
    write_key(key_file, key)
    gossip, http, driver = free_port(), free_port(), visitor.driver

    def start_agent(name, host):
        agent = start(
            *("-m", "priomon_node", "run", "--name", name, "--key-file", str(key_file)),
            *("--bind", f"{host}:{gossip}", "--http", f"{host}:{http}", "--period", "0.2"),
            *("--seeds", f"127.0.0.2:{gossip}", "--state-dir", str(tmp_path / name)),
            *ignore_host_usage(tmp_path),
        )
        until(lambda: is_listening(host, http))
        return agent

    pi = start_agent("pi", "127.0.0.2")
    start_agent("nas", "127.0.0.3")
    visitor.site = f"http://127.0.0.2:{http}"

    link = run("login", "--url", visitor.site, "--key-file", str(key_file)).stdout.strip()
    driver.get(link)
    visitor.until("#headline", "Both machines are fine")
    visitor.emulate("light", **PHONE)
    visitor.keep("reader-phone")
    visitor.click("#session button")
    visitor.until("#hint", "Enter the read password")
    driver.get(link)
    visitor.until("#wrong", "This link has been used")
    visitor.keep("used-link")

    log_in_as_admin(visitor, key)
    visitor.until("#headline", "Both machines are fine")
    pi.kill()
    visitor.until("#lowered", "This page has moved to nas, where you can only read")
    visitor.keep("lowered-role")

    moved = driver.current_window_handle
    start_agent("pi", "127.0.0.2")
    driver.switch_to.new_window("window")
    visitor.open("/")
    visitor.until("#session", "Logged in as admin")
    other = driver.current_window_handle

    driver.switch_to.window(moved)
    visitor.click("#session button")
    visitor.until("#hint", "Enter the read password")
    driver.switch_to.window(other)
    visitor.until("#hint", "Enter the read password")  # its stream has ended
    driver.close()
    driver.switch_to.window(moved)


def test_logout_says_that_it_has_failed_while_the_agent_is_dead(visitor, start, tmp_path):
    key, http = Key.generate(), free_port()
    write_key(tmp_path / "key", key)
    agent = start(
        *("-m", "priomon_node", "run", "--key-file", str(tmp_path / "key")),
        *("--bind", "127.0.0.1:0", "--http", f"127.0.0.1:{http}", *ignore_host_usage(tmp_path)),
    )
    until(lambda: is_listening("127.0.0.1", http))
    visitor.site = f"http://127.0.0.1:{http}"
    log_in_as_admin(visitor, key)
    agent.kill()
    agent.wait()
    visitor.click("#session button")
    visitor.until("dialog p", "The agent is not responding, so you are still logged in")
    visitor.keep("failed-logout")
