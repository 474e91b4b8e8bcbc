"""The status page in a browser, and behind the real proxies of deploy/status-page."""

import shutil
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest

from priomon_monitor.status.rendering import PAGE_PATH, render_documents
from priomon_node.client.http_client import Client
from priomon_node.network.keys import Key, write_key
from priomon_node.network.tokens import Permission, derive_token
from tests.support.agent_process import Running
from tests.support.axe import find_violations
from tests.support.browser import PHONE
from tests.support.ports import free_port
from tests.support.proxies import EXECUTE, caddy_command, nginx_command
from tests.support.sites import Request, Site
from tests.support.status_page import sample_report, serving_site
from tests.support.waiting import WAIT_SECONDS, until

pytestmark = pytest.mark.browser

PROXY_FILES = Path(__file__).parents[3] / "deploy/status-page"
DESKTOP = {"width": 1100, "height": 800, "deviceScaleFactor": 1, "mobile": False}


@pytest.fixture(scope="module")
def agent(tmp_path_factory):
    """Yield the HTTP port and the admin password of an agent with one public check."""
    folder, key = tmp_path_factory.mktemp("agent"), Key.generate()
    write_key(folder / "key", key)
    password = derive_token(key, Permission.COMMAND)
    options = "--key-file", str(folder / "key"), "--check-networks", "loopback"
    running = Running(folder, "a", *options, "--period", "1")
    try:
        with (
            serving_site() as site,
            closing(Client(f"http://127.0.0.1:{running.http}", password)) as client,
        ):
            check = {"target": site, "public": "Shop"}
            client.request("POST", "/v1/checks", "check", check, WAIT_SECONDS)
            until(lambda: status_of(running.http, "/status") == 200, interval=0.2)
            yield running.http, password
    finally:
        running.end()


def start_proxy(start, folder, program, first, second):
    """Run the shipped configuration for two agents' addresses, and return the proxy's port."""
    if shutil.which(program) is None:
        pytest.skip(f"needs {program}")
    port = free_port()
    block = (PROXY_FILES / ("nginx.conf" if program == "nginx" else "Caddyfile")).read_text("utf-8")
    block = block.replace("10.0.0.1:7947", first).replace("10.0.0.2:7947", second)
    if program == "nginx":
        command = nginx_command(folder, block.replace("listen 80", f"listen 127.0.0.1:{port}"))
    else:
        site = f"http://127.0.0.1:{port} {{\n bind 127.0.0.1"
        command = caddy_command(folder, block.replace("status.example.org {", site))
    start("-c", EXECUTE, *command)
    return port


def status_of(port, path, **headers):
    """Return the status of a GET request, or None if nothing listens yet."""
    connection = HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)
    with closing(connection), suppress(ConnectionRefusedError):
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status
    return None


@pytest.mark.parametrize("first_agent", ["dead", "cut off"])
@pytest.mark.parametrize("program", ["nginx", "caddy"])
def test_proxy_publishes_only_the_status_page_and_skips_a_bad_agent(
    agent, start, tmp_path, program, first_agent
):
    http, password = agent
    with serving_site(503) as cut_off:
        bad = f"127.0.0.1:{free_port()}" if first_agent == "dead" else cut_off[len("http://") :]
        port = start_proxy(start, tmp_path, program, bad, f"127.0.0.1:{http}")
        # Until the proxy's first health check has ended, a single request may succeed by chance.
        until(lambda: all(status_of(port, "/status") == 200 for _ in range(12)))
        public = ["/status", "/status/badges/shop.svg", "/status/badges/shop/uptime.svg"]
        assert [status_of(port, path) for path in public * 2] == [200] * 6
        assert status_of(port, "/") == 302
        for path in ("/v1/nodes", "/login", "/metrics", "/readyz", "/status/../v1/nodes"):
            assert status_of(port, path, authorization=f"Bearer {password}") == 404
        assert status_of(port, "/statuspage") == 404


@pytest.mark.parametrize("other_agent", ["dead", "frozen", "cut off"])
@pytest.mark.parametrize("program", ["nginx", "caddy"])
def test_proxy_shows_the_page_of_an_agent_without_a_majority(start, tmp_path, program, other_agent):
    report = sample_report(time.time())._replace(is_current=False)
    documents = render_documents(report)

    def respond(request):
        request.reply(documents[request.path].status, documents[request.path].body)

    with (
        Site(respond) as cut_off,
        Site(Request.hang if other_agent == "frozen" else respond) as other,
    ):
        address = f"127.0.0.1:{free_port()}" if other_agent == "dead" else other.address
        port = start_proxy(start, tmp_path, program, cut_off.address, address)
        until(lambda: status_of(port, "/"))
        for path in list(documents)[: 1 if other_agent == "frozen" else 6]:
            with closing(HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)) as connection:
                connection.request("GET", path)
                response = connection.getresponse()
                assert (response.status, response.read()) == (
                    documents[path].status,
                    documents[path].body,
                )
    assert documents[PAGE_PATH].status == 503


def test_page_of_a_real_agent_is_styled_and_links_to_its_badges(agent, visitor):
    visitor.site = f"http://127.0.0.1:{agent[0]}"
    visitor.open("/status/")
    visitor.until(".banner", "All services are operational")
    assert visitor.evaluate("return document.scripts.length") == 0
    assert visitor.complaints() == []  # the content security policy accepts the style sheet
    visitor.click("footer summary")
    visitor.click("footer a")
    until(lambda: visitor.evaluate("return document.title") == "Shop: operational")


def test_every_state_is_accessible_and_fits_the_screen(visitor, tmp_path):
    page = tmp_path / "status.html"
    page.write_bytes(render_documents(sample_report(time.time(), in_trouble=True))[PAGE_PATH].body)
    visitor.open(page.as_uri())
    for colours in ("light", "dark"):
        for name, device in (("desktop", DESKTOP), ("phone", PHONE)):
            visitor.emulate(colours, **device)
            visitor.keep(f"status-{name}-{colours}")
            assert (
                visitor.evaluate("return document.documentElement.scrollWidth") <= device["width"]
            )
        assert find_violations(visitor) == []
