"""The tutorial "Monitor machines", on three machines that are network namespaces.

It takes the tutorial's path without systemd. tests/deploy/test_one_line.py installs the services.
"""

import re
import shlex
from pathlib import Path

import pytest

from tests.journeys.reader import following
from tests.support.namespaces import on_one_switch
from tests.support.waiting import until

pytestmark = pytest.mark.journeys

NAMES = ("web-1", "web-2", "web-3")
# A fourth machine stands in for both the shop and the ntfy server.
SERVER_URL = "http://10.0.0.4"
SERVER = """
from http.server import SimpleHTTPRequestHandler
from socketserver import ThreadingTCPServer

class Handler(SimpleHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(200)
        self.end_headers()

server = ThreadingTCPServer(("10.0.0.4", 80), Handler)
print("listening", flush=True)
server.serve_forever()
"""


def wait_for_message(pattern):
    until(lambda: re.search(pattern, Path("messages").read_text("utf-8")), interval=0.2)


def wait_for_output(machine, line, pattern):
    until(lambda: re.search(pattern, machine.run(line)), interval=2)


def test_tutorial(empty_folder):
    with (
        following("docs/getting-started/monitoring.md") as commands,
        on_one_switch(empty_folder, [*NAMES, "server"]) as (first, second, third, server),
    ):
        Path("messages").touch()
        server.start(f"python -c {shlex.quote(SERVER)} > messages")
        wait_for_message("listening")

        commands.take("priomon up --service")
        first.start("priomon up")
        until(first.node_states, interval=1)
        invitation = first.run(commands.take("invite"))
        second.start(invitation)
        third.start(invitation)
        until(lambda: third.node_states() == dict.fromkeys(NAMES, "alive"), interval=1)
        for line in (commands.take("nodes"), "priomon top --once"):
            assert set(re.findall(r"web-\d", third.run(line))) == set(NAMES)
        browse = "curl --location --cookie-jar jar -H 'Accept: text/html'"
        assert "<title>Password" in first.run(f"{browse} localhost:7947")
        assert 'id="app"' in first.run(f'{browse} --fail "$(priomon login)"')

        first.run(commands.take("alerts notify").replace("ntfy:", f"ntfy:{SERVER_URL}/"))
        first.run(commands.take("alerts test"))
        wait_for_message("Test notification from web-1")

        first.run(commands.take("check add").replace("https://shop.example", SERVER_URL))
        wait_for_output(third, "priomon check list", r"shop +up")

        assert re.search(r"0 3 \* \* \* .*COMMAND", first.run(commands.take("heartbeat add")))
        assert first.start(commands.take("-- false")).wait() == 1
        wait_for_message("backup.* failed")
        first.run(commands.take("-- true"))
        wait_for_output(third, "priomon heartbeat list", r"backup +up")

        third.ip("link set eth0 down")
        wait_for_message("web-3 is down")
