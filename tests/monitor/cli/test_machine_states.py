"""No answer shows a machine's values without saying that the machine is gone."""

import json

import pytest
from click.testing import CliRunner

from priomon_node.cli import main
from tests.support.programs import Cluster


def run(*words):
    result = CliRunner().invoke(main, words, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.stdout


def state_of_db(host):
    nodes = host.expect("GET", "/v1/nodes")["nodes"]
    return next((node["state"] for node in nodes if node["name"] == "db"), None)


def wait_for(cluster, state):
    for _ in range(200):
        if state_of_db(cluster["a"]) == state:
            return
        cluster.wait(0.25)
    pytest.fail(f"db was never {state}")


@pytest.mark.parametrize(
    ("end", "state", "text"),
    [
        (Cluster.crash, "dead", "db is down (for "),
        (Cluster.crash, "suspect", "db is not responding (marked suspect "),
        (Cluster.stop, "left", "db was stopped (marked left "),
    ],
)
def test_query_and_show_give_the_state(end, state, text):
    with Cluster(()) as cluster:
        cluster.start("a", "b", "db")
        cluster.direct_commands_to("a")
        cluster.wait(5)
        assert "marked" not in run("query", "db") + run("show")
        end(cluster, "db")
        wait_for(cluster, state)
        query = ["query", "db", "--level", "from(1)"]
        for words in (query, ["show"], ["show", "db"]):
            assert text in run(*words)
        rows = run("show").partition("\n\n")[0].splitlines()
        assert all(row.startswith("db ") == row.endswith(f"({state})") for row in rows)
        assert json.loads(run(*query, "--json"))["state"] == state
        assert cluster["a"].expect("GET", "/v1/query/db?level=local")["query"]["state"] == state


@pytest.mark.parametrize("delay", [0, 1, 2])
def test_newcomer_does_not_call_a_suspect_alive(delay):
    with Cluster((), random_seed=delay) as cluster:
        cluster.start("a", "b", "c", "db")
        cluster.wait(13)
        cluster.crash("db")
        wait_for(cluster, "suspect")
        cluster.wait(delay)
        cluster.start("new")
        states = set()
        for _ in range(10):
            cluster.wait(0.2)
            states.add(state_of_db(cluster["new"]))
        assert "suspect" in states and "alive" not in states
