"""The subcommands that manage heartbeats, against the HTTP API of an agent without peers."""

import json
import re
import shlex
from types import SimpleNamespace

import pytest

from tests.support.agent_server import run
from tests.support.programs import HEARTBEATS, Cluster

PING_TOKEN = "0123456789abcdef" * 2


@pytest.fixture
def server():
    with Cluster(HEARTBEATS) as cluster:
        cluster.start("me")
        cluster.direct_commands_to("me")
        host = cluster["me"]

        def ping(event, after=0, **fields):
            cluster.wait(after)
            body, headers = {"event": event} | fields, {"x-forwarded-for": host.address.host}
            assert host.request("POST", "/v1/heartbeats/job/ping", body, headers=headers)[0] == 200

        yield SimpleNamespace(
            host=host,
            ping=ping,
            run=lambda line, **more: run("heartbeat", *shlex.split(line), **more),
        )


def cells(line):
    return re.split(" {2,}", line)


def test_heartbeat_is_added_changed_paused_and_removed(server):
    assert server.run("list").output.startswith("There are no heartbeats.")
    added = server.run("add job --every 1h --ping-token -", given=f"{PING_TOKEN}\n")
    assert added.output.splitlines()[:4] == [
        "Added job: every 1 h, with a grace period of 6 min.",
        "The next ping is due in 60 min.",
        "",
        "Start the job with",
    ]
    assert server.run("add job --every 2h --grace 5m").output.startswith("Updated job: every 2 h")
    assert cells(server.run("list --urls").output.strip()) == [
        "job",
        f"{server.host.url}/ping/{PING_TOKEN}",
    ]
    assert server.run("pause job").output.startswith("Paused job.")
    assert cells(server.run("list").output.splitlines()[1])[:2] == ["job", "paused"]
    assert server.run("add job --every 2h").output.splitlines()[1] == "Its state is paused."
    assert server.run("resume job").output == "Resumed job. The next ping is due in 2 h.\n"
    assert server.run("remove job").output == "Removed job.\n"
    assert json.loads(server.run("list --json").output) == []


def test_cron_line_is_stored_without_its_command(server):
    line = "add job --cron '0 3 * * * backup --password x' --timezone Asia/Tokyo --notify-output"
    added = json.loads(server.run(f"{line} --depends-on me --json").output)
    assert (added["cron"], added["timezone"]) == ("0 3 * * *", "Asia/Tokyo")
    assert (added["notify_output"], added["depends"]) == (True, ["me"])
    assert "Depends on: me\n" in server.run("show job").output


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("add job", "give either --every or --cron"),
        ("add job --every 1h --cron @daily", "give either --every or --cron"),
        ("show job", "there is no heartbeat named 'job'"),
        ("remove job", "there is no heartbeat named 'job'"),
    ],
)
def test_mistakes_are_explained(server, line, error):
    result = server.run(line)
    assert result.exit_code != 0 and error in result.output


def test_list_says_how_late_a_job_is_during_its_grace_period(server):
    server.run("add job --every 1h")
    server.ping("0")
    server.host.cluster.loop.now += 3700
    server.host.cluster.wait(20)
    row = cells(server.run("list").output.splitlines()[1])
    assert row[:5] == ["job", "up", "every 1 h", "6 min", "2 min overdue"]


def test_show_lists_the_runs_and_the_output_of_the_last_one_if_it_failed(server):
    server.run("add job --every 1h")
    assert server.run("show job").output.endswith("\n\nNo run has reported yet.\n")
    server.ping("start")
    server.ping("3", after=30, output="one\ntwo")
    (failed,) = json.loads(server.run("show job --json").output)["runs"]
    lines = server.run("show job").output.splitlines()
    assert lines[0].startswith("job is down: ")
    assert cells(lines[4])[1:] == ["failed with exit code 3", "30 s", "me", f"--run {failed['id']}"]
    assert lines[5:] == ["", f"The output of run {failed['id']} ends with:", "  one", "  two"]

    server.ping("0", after=60)
    lines = server.run("show job").output.splitlines()
    assert (cells(lines[4])[2:], len(lines)) == (["-", "me"], 6)
    assert server.run(f"show job --run {failed['id']}").output.endswith("  two\n")
    assert "job has no run 'x' with output" in server.run("show job --run x").output


def test_page_gets_the_recent_runs_and_when_the_next_is_due(server):
    server.run("add job --every 1h")
    server.ping("fail")
    server.ping("0", after=60)
    (job,) = server.host.expect("GET", "/v1/recent-runs")["jobs"]
    assert [run["result"] for run in job["runs"]] == ["succeeded", "failed"]
    assert job["due"] - job["runs"][0]["ended"] == 3600


def test_new_url_changes_nothing_else_and_a_new_schedule_names_what_it_replaces(server):
    before = json.loads(server.run("add job --every 1h --grace 7m --json").output)
    after = json.loads(server.run("add job --new-url --json").stdout)
    assert {key for key in before if before[key] != after[key]} - {"due_in_seconds"} == {
        "ping_path",
        "ping_url",
    }
    said = server.run("add job --every 2h").stderr
    assert said == "changed the heartbeat job: every: 1h -> 2h; grace: 7m -> 12m\n"
