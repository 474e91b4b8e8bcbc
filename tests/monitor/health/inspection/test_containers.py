"""Docker and Podman containers, and the detection of crash loops."""

from datetime import UTC, datetime

import pytest

from priomon_monitor.health.inspection.containers import LIST_ALL, LIST_UNHEALTHY, collect
from priomon_monitor.health.inspection.engines import find_engines, require_running
from priomon_monitor.health.inspection.host import NotFoundError, ReadError
from priomon_monitor.health.required import GRACE_NS, RequiredItems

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
        ("exited", {"code": 0, "oom": True}, "ok", "is stopped"),
        ("exited", {"code": 143, "oom": True}, "ok", "is stopped"),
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


@pytest.mark.parametrize("socket", [PODMAN, DOCKER])
@pytest.mark.parametrize(
    ("options", "native_state", "reason"),
    [
        ({"code": 3, "restarts": 1}, {}, "exited with status 3"),
        ({"code": 137, "restarts": 30, "uptime": 1, "age": 40}, {}, "crash loop"),
        ({"code": 1, "restarts": 30, "uptime": 1, "age": 40}, {"StoppedByUser": True}, "stopped"),
        ({"code": 1, "restarts": 0}, {}, "stopped"),
    ],
)
def test_exited_podman_container_may_have_crashed(host, socket, options, native_state, reason):
    serve(host, "exited", socket=socket, **options)
    name = socket.rpartition("/")[2]
    host.responses[name, DETAILS]["HostConfig"] = {"RestartPolicy": {"Name": "always"}}
    host.responses[name, "/version"] = {"Components": [{"Name": "Podman Engine"}]}
    host.responses[name, f"/v4.0.0/libpod{DETAILS}"] = {"State": native_state}
    assert reason in host.inspect()["web"][1]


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
    assert "`systemctl enable --now podman.socket`" in reason


def test_rootless_podman_is_started_by_the_systemd_of_its_user(host):
    (engine,) = find_engines(host, ["Rootless Podman"])
    with pytest.raises(ReadError, match="`systemctl --user enable --now podman"):
        require_running(host, engine)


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


@pytest.mark.parametrize(("is_stopped", "state"), [(True, "failing"), (False, "unknown")])
def test_required_container_fails_after_a_minute_if_docker_is_stopped(host, is_stopped, state):
    host.write(DOCKER)
    host.write("run/systemd/units/other")
    if is_stopped:
        host.programs["dockerd"] = None
    required, found = RequiredItems(), collect(host, {}).items
    for now in (0, GRACE_NS):
        _, web = required.apply(found, [("container", "web")], (), now)
    assert web.state == state
    assert (web.reason == "web is required, but Docker is stopped.") == is_stopped


def test_stopped_docker_gets_no_request_that_would_make_systemd_start_it(host):
    host.write(DOCKER)
    host.write("run/systemd/units/other")
    host.programs["dockerd"] = None
    reason = "Docker cannot be read: docker.service is not running."
    assert host.inspect() == {"Docker": ("unknown", reason)}
    (host.root / "run/systemd/units/invocation:docker.service").symlink_to("1f")
    serve(host)
    assert host.inspect()["web"][0] == "ok"


def describe(host, name, state="running", *, code=0, age=DAY, labels=None, policy=None, **status):
    """Return a container's entry in the list, and its details."""
    created = datetime.fromtimestamp(host.now - age, UTC).isoformat()
    entry = {"Id": name, "Names": [f"/{name}"], "State": state, "Status": f"Exited ({code})"}
    entry |= {"Labels": labels, "Created": host.now - age, "ImageID": status.pop("image", "1")}
    status |= {"Status": state, "ExitCode": code, "OOMKilled": False, "StartedAt": created}
    details = {"Created": created, "RestartCount": 3 * bool(policy), "State": status}
    return entry, details | {"HostConfig": {"RestartPolicy": policy}}


def serve_all(host, *containers):
    host.write(DOCKER)
    host.responses["docker.sock", LIST_ALL] = [entry for entry, _ in containers]
    for entry, details in containers:
        host.responses["docker.sock", f"/containers/{entry['Id']}/json"] = details


def answer(host, prefix, response):
    """Answer all requests that start with `prefix`."""
    get_json = host.get_json
    host.get_json = lambda socket, target: (
        response if target.startswith(prefix) else get_json(socket, target)
    )


@pytest.mark.parametrize(
    ("code", "policy", "error", "expected"),
    [
        (
            137,
            {"Name": "always"},
            "no network",
            ("failing", "web could not be started: no network."),
        ),
        (2, {"Name": "unless-stopped"}, "", ("ok", "web is stopped.")),
        (2, {"Name": "no"}, "", ("failing", "web exited with status 2.")),
        (
            137,
            {"Name": "on-failure", "MaximumRetryCount": 3},
            "",
            ("failing", "web exited with status 137."),
        ),
    ],
)
def test_stopped_container_is_judged_with_its_policy_and_error(host, code, policy, error, expected):
    serve_all(host, describe(host, "web", "exited", code=code, policy=policy, Error=error))
    assert host.inspect() == {"web": expected}


@pytest.mark.parametrize(
    ("code", "age", "expected"), [("0", 90, "ok"), ("1", 90, "failing"), ("0", 9, "failing")]
)
def test_restarts_after_successful_runs_are_not_a_crash_loop(host, code, age, expected):
    serve(host, restarts=3, uptime=1, age=age)
    host.responses["docker.sock", DETAILS]["HostConfig"] = {"RestartPolicy": {"Name": "always"}}
    answer(host, "/events", {"Actor": {"Attributes": {"exitCode": code}}})
    assert [host.inspect()["web"][0] for _ in range(2)] == [expected] * 2


def task(host, age, state="exited", code=1, **options):
    name = f"shop.1.task{age}"
    labels = {"com.docker.swarm.service.name": "shop", "com.docker.swarm.task.name": name}
    return describe(host, name, state, code=code, age=age, labels=labels, **options)


@pytest.mark.parametrize(
    ("ages", "earlier", "state", "expected"),
    [
        ((7 * DAY, 6 * DAY, 5 * DAY), {}, "running", "is running"),
        ((45, 25, 5), {}, "running", "is in a crash loop: 2 restarts, about every 20 s"),
        ((45, 25, 5), {}, "created", "is in a crash loop"),
        ((45, 25, 5), {"code": 137, "Health": {"Status": "unhealthy"}}, "running", "crash loop"),
        ((45, 25, 5), {"code": 143}, "running", "is running"),
        ((45, 25, 5), {"image": "before the update"}, "running", "is running"),
        ((5, 25, 45), {}, "running", "is running"),  # an update has failed
    ],
)
def test_swarm_service_is_judged_by_its_current_task(host, ages, earlier, state, expected):
    *old, current = ages
    serve_all(host, *(task(host, age, **earlier) for age in old), task(host, current, state, 0))
    ((name, (_, reason)),) = host.inspect().items()
    assert name == "shop.1"
    assert expected in reason


@pytest.mark.parametrize(("slot", "expected"), [(1, "ok"), (2, "failing")])
def test_crashed_swarm_task_is_failing_unless_it_was_replaced_elsewhere(host, slot, expected):
    serve_all(host, task(host, DAY))
    answer(host, "/tasks", [{"Slot": slot, "Status": {"State": "running"}}])
    assert host.inspect()["shop.1"][0] == expected


@pytest.mark.parametrize(
    ("code", "ago", "expected"), [(1, 60, ["failing"]), (1, 3600, []), (0, 60, []), (143, 60, [])]
)
def test_swarm_worker_lists_an_ended_task_only_just_after_a_crash(host, code, ago, expected):
    finished = datetime.fromtimestamp(host.now - ago, UTC).isoformat()
    serve_all(host, task(host, DAY, code=code, FinishedAt=finished))
    assert [state for state, _ in host.inspect().values()] == expected


def test_kubernetes_container_is_one_item_with_the_restart_count_of_its_pod(host):
    def container(name, count, age, state="running", pod="db-0"):
        labels = {
            "io.kubernetes.pod.namespace": "prod",
            "io.kubernetes.pod.name": pod,
            "io.kubernetes.container.name": name,
            "annotation.io.kubernetes.container.restartCount": str(count),
        }
        return describe(host, f"k8s_{name}_{age}", state, code=1, age=age, labels=labels)

    serve_all(
        host,
        container("POD", 0, DAY),
        container("db", 4, 300, "exited"),
        container("db", 5, 200),
        container("dump", 0, DAY, "exited", pod="dump-29000000-x7k2p"),
        container("dump", 0, 90, pod="dump-29001440-b4n9q"),
    )
    states = {name: state for name, (state, _) in host.inspect().items()}
    assert states == {"prod/db-0/db": "ok", "prod/dump/dump": "ok"}
    serve_all(host, container("db", 5, 200, "exited"), container("db", 6, 5))
    assert "crash loop" in host.inspect()["prod/db-0/db"][1]


@pytest.mark.parametrize(
    ("path", "engine"),
    [
        ("run/user/4321/docker.sock", "Docker"),
        (
            "sys/fs/cgroup/user.slice/user-4321.slice/user@4321.service/user.slice/libpod-1.scope",
            "Podman",
        ),
    ],
)
def test_rootless_engine_of_another_user_is_unknown(host, path, engine):
    host.write(path)
    assert host.inspect()[f"Rootless {engine} of user 4321"][0] == "unknown"


@pytest.mark.parametrize(
    ("policy", "run_seconds", "code", "expected"),
    [
        pytest.param("always", None, 0, "failing", id="in its first run"),
        pytest.param("always", -0.2, 0, "failing", id="in a crash loop"),
        pytest.param("no", -3600, 0, "failing", id="started again by hand"),
        pytest.param("always", 10, 1, "ok", id="stopped by hand"),
        pytest.param("no", -0.2, 0, "ok", id="a very short job"),
    ],
)
def test_podman_container_after_a_power_cut(host, policy, run_seconds, code, expected):
    serve(host, "exited", socket=PODMAN, code=code, downtime=DAY - (run_seconds or 0))
    details = host.responses["podman.sock", DETAILS]
    details["HostConfig"] = {"RestartPolicy": {"Name": policy}}
    if run_seconds is None:
        details["State"]["FinishedAt"] = "0001-01-01T00:00:00Z"
    state, text = host.inspect()["web"]
    assert (state, "the machine went down" in text) == (expected, expected == "failing")
