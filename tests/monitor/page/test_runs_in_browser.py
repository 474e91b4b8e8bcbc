"""A job's runs on the page, in a real browser with a real agent."""

import json
from urllib.request import ProxyHandler, build_opener

import pytest

from priomon_node.network.keys import Key, write_key
from tests.support.agent_server import run
from tests.support.browser import PHONE
from tests.support.page_browser import is_listening, log_in_as_admin, log_in_as_reader
from tests.support.ports import free_port
from tests.support.sample_status import MARKUP
from tests.support.waiting import WAIT_SECONDS, until

pytestmark = pytest.mark.browser


def test_runs_are_listed_and_only_an_admin_can_open_the_output(visitor, start, tmp_path):
    key, key_file, port = Key.generate(), str(tmp_path / "key"), free_port()
    write_key(tmp_path / "key", key)
    start(
        *("-m", "priomon_node", "run", "--name", "nas", "--key-file", key_file),
        *("--bind", f"127.0.0.1:{free_port()}", "--http", f"127.0.0.1:{port}"),
    )
    visitor.site = f"http://127.0.0.1:{port}"
    until(lambda: is_listening("127.0.0.1", port))
    options = ("--every", "1d", "--url", visitor.site, "--key-file", key_file, "--json")
    url = json.loads(run("heartbeat", "add", "backup", *options).stdout)["ping_url"]
    output = f"Fatal: unable to open {MARKUP}\nIs there a repository?".encode()
    for suffix in ["?ping=720000"] * 11 + ["/1?ping=4000", "/start?rid=1"]:
        build_opener(ProxyHandler({})).open(url + suffix, output, WAIT_SECONDS).close()

    log_in_as_reader(visitor, key)
    visitor.open("/#check=backup")
    until(lambda: "failed with exit code 1 on nas" in visitor.read("#runs"))
    assert visitor.read("#runs").count("12 min") == 8
    visitor.press("Show all 13")
    until(lambda: visitor.read("#runs").count("12 min") == 11)
    visitor.click("#runs td button")
    visitor.until(".output", "Log in as admin")

    log_in_as_admin(visitor, key)
    visitor.open("/#check=backup")
    visitor.until("#runs td button", "Output")
    visitor.click("#runs td button")
    until(lambda: MARKUP in visitor.read("#runs pre"))
    visitor.keep("runs-desktop")
    visitor.emulate("dark", **PHONE)
    visitor.until_legible()
    visitor.keep("runs-phone")
