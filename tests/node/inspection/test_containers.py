"""Docker and Podman containers, and the detection of crash loops."""

from datetime import UTC, datetime

import pytest

from priomon_node.inspection.containers import LIST_ALL, LIST_UNHEALTHY, collect
from priomon_node.inspection.host import NotFoundError, ReadError

DOCKER = "run/docker.sock"
PODMAN = "run/podman/podman.sock"
DETAILS = "/containers/c1/json"
DAY = 86400


def serve(host, state="running", *, socket=DOCKER, status="Up", code=0, oom=False, **history):
    """Serve one container, web. `history` can set its `restarts`, `uptime`, `downtime`, `age`."""

    def timestamp(key):
        return datetime.fromtimestamp(host.now - history.get(key, DAY), UTC).isoformat()

    host.write(socket)
    name = socket.rpartition("/")[2]
    entry = {"Id": "c1", "Names": ["/app/db", "/web"], "State": state, "Status": status}
    host.responses[name, LIST_ALL] = [entry]
    host.responses[name, LIST_UNHEALTHY] = []
    host.responses[name, DETAILS] = {
        "Created": timestamp("age"),
        "RestartCount": history.get("restarts", 0),
        "State": {
            "Status": state,
            "ExitCode": code,
            "OOMKilled": oom,
            "StartedAt": timestamp("uptime"),
            "FinishedAt": timestamp("downtime"),
        },
    }


@pytest.mark.parametrize(
    ("state", "options", "expected", "reason"),
    [
        ("running", {}, "ok", "web is running."),
        ("running", {"status": "Up (unhealthy)"}, "failing", "is unhealthy"),
        ("running", {"oom": True}, "warning", "one of its processes"),
        ("running", {"restarts": 50}, "ok", "is running"),
        ("running", {"restarts": 1, "uptime": 1, "age": 9}, "ok", "is running"),
        ("running", {"restarts": 3, "uptime": 4, "age": 40}, "failing", "about every 12 s"),
        ("restarting", {"code": 2}, "warning", "status 2 and is restarting"),
        ("restarting", {"oom": True}, "failing", "lack of memory"),
        ("exited", {}, "ok", "is stopped"),
        ("exited", {"code": 143}, "ok", "is stopped"),
        ("exited", {"code": 137, "status": "Exited (137) (unhealthy)"}, "ok", "is stopped"),
        ("exited", {"code": 137, "restarts": 3, "uptime": 4, "age": 40}, "ok", "is stopped"),
        ("exited", {"code": 137, "oom": True}, "failing", "lack of memory"),
        ("exited", {"code": 1}, "failing", "exited with status 1"),
        ("created", {"code": 127}, "failing", "status 127"),
        ("paused", {"status": "Up (unhealthy)"}, "ok", "is paused"),
        ("dead", {}, "failing", "is dead"),
        ("levitating", {}, "unknown", "levitating"),
    ],
)
def test_container_state_maps_to_the_expected_verdict(host, state, options, expected, reason):
    serve(host, state, **options)
    actual, text = host.inspect()["web"]
    assert actual == expected
    assert reason in text


@pytest.mark.parametrize(
    ("state", "status", "health", "is_starting"),
    [
        ("running", "Up (health: starting)", None, True),
        ("running", "Up", {"Status": "starting"}, True),
        ("running", "Up", {"Status": "healthy"}, False),
        ("running", "Up", None, False),
        ("exited", "Exited (0)", {"Status": "starting"}, False),
    ],
)
def test_container_is_starting_until_its_health_is_known(host, state, status, health, is_starting):
    serve(host, state, status=status)
    host.responses["docker.sock", DETAILS]["State"]["Health"] = health
    (web,) = collect(host, {}).items
    assert (web.state, web.is_starting) == ("ok", is_starting)


def test_recent_crash_loop_is_confirmed_by_the_next_restart_and_ends_when_stable(host):
    serve(host, restarts=5, uptime=3)
    assert host.inspect()["web"] == ("warning", "web restarted 3 s ago, 5 times in total.")
    host.now += 30
    serve(host, restarts=6, uptime=3)
    assert host.inspect()["web"][0] == "failing"
    assert host.inspect(after=80)["web"][0] == "failing"
    assert host.inspect(after=10)["web"][0] == "ok"


def test_occasional_restarts_between_infrequent_inspections_are_not_a_crash_loop(host):
    serve(host)
    host.inspect()
    host.now += 7 * DAY
    serve(host, restarts=5, uptime=120, age=8 * DAY)
    assert host.inspect()["web"][0] == "ok"


def test_recreated_container_starts_a_new_restart_count(host):
    serve(host, restarts=3)
    host.inspect()
    host.now += 60
    serve(host, restarts=3, uptime=1, age=31)
    assert host.inspect()["web"][0] == "failing"


def test_podman_health_is_read_from_the_list_of_unhealthy_containers(host):
    serve(host, socket=PODMAN)
    host.responses["podman.sock", LIST_UNHEALTHY] = [{"Id": "c1"}]
    assert host.inspect()["web"][0] == "failing"


def test_containers_with_the_same_name_in_two_engines_are_listed_separately(host):
    serve(host)
    serve(host, socket=PODMAN)
    assert set(host.inspect()) == {"web", "web (Docker)"}


def test_docker_socket_symlinked_to_podman_is_queried_only_once(host):
    serve(host, socket=PODMAN)
    (host.root / DOCKER).symlink_to(host.root / PODMAN)
    assert set(host.inspect()) == {"web"}


def test_docker_host_variable_selects_the_socket(host):
    serve(host, socket="other.sock")
    host.environment = {"DOCKER_HOST": f"unix://{host.root}/other.sock"}
    assert set(host.inspect()) == {"web"}


def test_status_is_unknown_for_a_container_engine_in_use_without_a_socket(host):
    host.programs["podman"] = None
    assert host.inspect() == {}
    host.write("var/lib/containers/storage/db.sql")
    state, reason = host.inspect()["Podman"]
    assert state == "unknown"
    assert "enable --now podman.socket" in reason


@pytest.mark.parametrize(
    ("state", "status", "expected"),
    [("running", "Up", "unknown"), ("exited", "Exited (1) 5 seconds ago", "failing")],
)
def test_container_without_details_is_never_ok(host, state, status, expected):
    serve(host, state, status=status)
    host.responses["docker.sock", DETAILS] = ReadError("timed out")
    assert host.inspect()["web"][0] == expected


def test_container_removed_during_the_run_is_left_out(host):
    serve(host)
    host.responses["docker.sock", DETAILS] = NotFoundError("HTTP 404")
    assert host.inspect() == {}


def test_crash_loop_continues_while_docker_waits_to_restart_the_container(host):
    serve(host, "restarting", restarts=10, uptime=70, downtime=50, age=170)
    assert host.inspect()["web"][0] == "failing"


def test_containers_are_unknown_for_a_day_after_the_socket_of_their_engine_disappears(host):
    serve(host, "exited", code=1)
    assert (host.inspect()["web"][0], host.unread_kinds) == ("failing", set())
    (host.root / DOCKER).unlink()
    assert (host.inspect(after=60)["Docker"][0], host.unread_kinds) == ("unknown", {"container"})
    assert (host.inspect(after=DAY), host.unread_kinds) == ({}, set())


def test_stopped_docker_gets_no_request_that_would_make_systemd_start_it(host):
    host.write(DOCKER)
    host.write("run/systemd/units/other")
    host.programs["dockerd"] = None
    reason = "Docker cannot be read: docker.service is not running."
    assert host.inspect() == {"Docker": ("unknown", reason)}
    (host.root / "run/systemd/units/invocation:docker.service").symlink_to("1f")
    serve(host)
    assert host.inspect()["web"][0] == "ok"
