"""The steps for a stolen machine, on network namespaces, while the thief's agent keeps running."""

import json
import re

import pytest

from priomon_core import ROOT
from tests.journeys.reader import following
from tests.support.namespaces import on_one_switch
from tests.support.waiting import until

pytestmark = pytest.mark.journeys

PAGE = "docs/guides/security.md"
NAMES = ("web", "db", "laptop")
URL = "http://10.0.0.1:7947/healthz?apikey="


def test_locking_out_a_stolen_machine(empty_folder):
    with following(PAGE) as commands, on_one_switch(empty_folder, NAMES) as (web, db, laptop):
        web.start("priomon up")
        until(web.node_states, interval=1)
        invitation = web.run("priomon invite")
        db.start(invitation)
        thief = laptop.start(invitation)
        until(lambda: web.node_states() == dict.fromkeys(NAMES, "alive"), interval=1)
        web.run(f"priomon check add {URL}old --name site --header 'X-Key: 1' --status 200")

        web.run(commands.take("--for 30m"))
        web.run(commands.take("keygen"))
        copy = commands.take("cp ").replace("/etc/priomon", "$CONFIGURATION_DIRECTORY")
        reload = commands.take("reload")
        for machine in (web, db):
            machine.run(copy)
            machine.run(reload)
        expected = {"web": "alive", "db": "alive", "laptop": "dead"}
        until(lambda: web.node_states() == expected, interval=1)
        web.run(commands.take("forget"))
        before = web.run(commands.take("export"))
        web.run(commands.take("alerts"))
        web.run(commands.take("accept"))

        [line] = re.findall(r"URLs of checks \|.*`(priomon .*)`", (ROOT / PAGE).read_text("utf-8"))
        web.run(line.replace("NAME", "site").replace("URL", f"{URL}new --header 'X-Key: 2'"))
        assert web.run("priomon export") == before
        assert f"{URL}new" in web.run("priomon export --secrets")
        web.run(commands.take("--end"))
        alerts = json.loads(web.run("priomon alerts --json"))
        assert alerts["silences"] == []

        assert laptop.start("priomon nodes --url http://10.0.0.1:7947").wait() != 0
        thief.kill()
        thief.wait()
        _, errors = laptop.start(f"{invitation.strip()} --replace").communicate()
        assert "keys have changed" in errors
