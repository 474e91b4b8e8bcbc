"""`check add` and `export` warn about a key that an export would show."""

import pytest
from click.testing import CliRunner

from priomon_monitor.checks.commands import check
from priomon_monitor.configuration.commands import export
from priomon_node.settings.target import parse_url
from tests.support.programs import Cluster

KEYS = ["apikey=x", "a=1&X-Plex-Token=x", "sig=x", "appid=9f86d081884c7d65", "9f86d081884c7d659a"]
HARMLESS = ["", "page=2", "keyword=shoes&author=me", "q=internationalization", "token="]


@pytest.mark.parametrize("query", KEYS + HARMLESS)
def test_query_is_judged_by_its_names_and_values(query):
    assert parse_url(f"https://shop.example/?{query}").has_key_in_query == (query in KEYS)


def test_both_commands_warn_without_repeating_the_key():
    with Cluster() as cluster:
        cluster.start("n0")
        cluster.direct_commands_to("n0")
        added = CliRunner().invoke(check, ["add", "https://shop.example/?apikey=k7f3"])
        exported = CliRunner().invoke(export)
    for result in (added, exported):
        assert result.exit_code == 0
        assert "key in its query" in result.stderr and "k7f3" not in result.stderr
    assert "apikey=k7f3" in exported.stdout
