"""The page to which notifications link."""

from urllib.parse import urlsplit

import pytest

from priomon_node.run import Program
from tests.support.played import playing


@pytest.mark.verify
def test_all_agents_link_to_one_permanent_machine_while_it_is_up(monkeypatch):
    monkeypatch.setattr(Program, "page_url", lambda self: f"http://{self.settings.name}:7947")
    with playing("a1 laptop1 z1") as player:

        def hosts_after(*steps):
            player.run(*steps, ("wait", 15))
            player.messages.clear()
            for machine in player.truth.running:
                player.cluster[machine.name].expect("POST", "/v1/alerts/test")
            return {urlsplit(message["url"]).hostname for message in player.messages["chat"]}

        assert hosts_after() == {"a1"}
        assert hosts_after(("stop", "a1")) == {"z1"}
        assert hosts_after(("start", "a1"), ("start", "a0")) == {"a1"}
