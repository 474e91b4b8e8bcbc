"""A change that an agent confirms survives a kill, and one that it cannot save is not confirmed."""

import os
from contextlib import contextmanager, nullcontext
from errno import ENOSPC, EROFS
from unittest.mock import patch

import pytest

from priomon_core.state.identity import Address
from priomon_monitor.health.inspection.items import Item, State
from priomon_node.cluster.data_keys import WRAPPED_PREFIX
from priomon_node.installation import wheel
from priomon_node.network.handshake import Request, decode_code
from priomon_node.web.endpoints import ROUTES
from tests.support.app_client import send_request
from tests.support.programs import Cluster

SITE = {"target": "https://shop.example"}
INVITATION = {"seconds": 3600, "uses": 1}
GUEST = Address("10.0.0.99", 4000)
# The route, the name in its path, and the body. Later changes build on earlier ones.
CHANGES = [
    ("POST /v1/accepted", "", {"node": "n0", "name": "md0"}),
    ("DELETE /v1/unreadable", "", None),
    ("POST /v1/alerts/rules", "", {"rule": "memory_full", "above": 91}),
    ("POST /v1/alerts/channels", "", {"add": "https://chat.example/hook"}),
    ("POST /v1/silences", "", {"nodes": "db-*", "seconds": 7200}),
    ("POST /v1/checks", "", SITE | {"name": "site"}),
    ("PATCH /v1/checks/{name}", "site", {"every": "5m"}),
    ("POST /v1/checks/{name}/pause", "site", {}),
    ("POST /v1/renames", "", {"old": "site", "new": "shop"}),
    ("DELETE /v1/checks/{name}", "shop", None),
    ("POST /v1/check-definitions", "", {"checks": {"site": SITE}}),
    ("POST /v1/configuration", "", {"configuration": {"settings": {"status_title": "Shop"}}}),
    ("POST /v1/settings", "", {"public_url": "https://monitor.example"}),
    ("POST /v1/required", "", {"node": "n0", "name": "web", "kind": "container"}),
    ("DELETE /v1/nodes/{name}", "n1", None),
    ("POST /v1/heartbeats", "", {"name": "backup", "every": "1d"}),
    ("PATCH /v1/heartbeats/{name}", "backup", {"every": "2d"}),
    ("POST /v1/heartbeats/{name}/pause", "backup", {}),
    ("DELETE /v1/heartbeats/{name}", "backup", None),
    ("POST /v1/invitations", "", INVITATION),
    ("DELETE /v1/invitations", "", None),
    ("DELETE /v1/shared-state", "", None),
]
OTHER_ROUTES = {
    "POST /v1/alerts/test",
    "POST /v1/heartbeats/{name}/ping",
    "POST /v1/login-links",
    "POST /v1/recordings",
    "DELETE /v1/recordings/{id}",
    "POST /v1/reload",
    "POST /v1/leave",  # status 202: the agent saves as it stops
}


@pytest.fixture
def host():
    with Cluster() as cluster:
        cluster.replace(wheel, "map_wheel", lambda: b"wheel")
        cluster.start("n0")
        yield cluster["n0"]


@contextmanager
def failing_disk(errno=ENOSPC):
    error = OSError(errno, os.strerror(errno))
    deleting = patch("pathlib.Path.unlink", side_effect=error) if errno == EROFS else nullcontext()
    with patch("priomon_node.state.directory.replace_file", side_effect=error), deleting:
        yield


def read_state(host):
    entries = host.agent.node.stores.config.dump(host.agent.now_ns())
    return (
        {
            entry.key: entry.text
            for entry in entries
            if entry.text and not entry.key.startswith(WRAPPED_PREFIX)
        },
        host.program.shared_state.counters(),
        set(host.agent.registry.members) - {host.name},
        len(host.expect("GET", "/v1/invitations")["invitations"]),
    )


def invite(host):
    line = host.expect("POST", "/v1/invitations", INVITATION)["invitation"]["line"]
    return decode_code(line.split()[-1])


def join(host, code):
    """Return the response to a new machine, at the moment at which it is sent."""
    request, response = Request(code), host.cluster.loop.create_future()
    with patch.object(host.cluster, "deliver", lambda data, *_: response.set_result(data)):
        host.call(host.agent.datagram_received, request.datagram, GUEST)
        return request.decrypt_response(host.cluster.loop.run_until_complete(response))


@pytest.mark.essential
@pytest.mark.parametrize("is_full", [False, True])
def test_every_change_is_saved_before_it_is_confirmed(host, is_full):
    routes = {f"{method} {path}".replace(":machine", "") for method, path, _ in ROUTES}
    changing = {route for route in routes if " /v1/" in route and not route.startswith("GET")}
    assert changing - OTHER_ROUTES == {route for route, *_ in CHANGES}
    cluster = host.cluster
    host.hardware.report(Item("md", "md0", State.FAILING, "md0 is degraded"))
    cluster.start("n1")
    cluster.wait(40)
    host.expect("POST", "/v1/alerts/channels", {"add": "https://chat.example/unreadable"})
    cluster.stop("n1")
    cluster.wait(1)
    cluster.lose_key()
    cluster.wait(40)

    for route, name, body in CHANGES:
        before = read_state(host)
        with failing_disk() if is_full else nullcontext():
            status, response = host.request(*route.format(name=name).split(), body)
        changed = read_state(host)
        assert changed != before, (route, response)
        if is_full and route != "DELETE /v1/invitations":  # deleting their file needs no space
            assert status == (200 if body is INVITATION else 507), route
            assert "No space left" in str(response), route
            cluster.wait(8)  # for the regular save
        else:
            assert status == 200, route
        cluster.power_cycle()
        assert read_state(host) == changed, route


@pytest.mark.essential
@pytest.mark.parametrize("disk", [nullcontext, failing_disk])
@pytest.mark.parametrize("is_revoked", [False, True])
def test_used_or_revoked_invitation_stays_closed_after_a_kill(host, disk, is_revoked):
    code = invite(host)
    with disk():
        if is_revoked:
            host.request("DELETE", "/v1/invitations")
        else:
            assert "keys" in join(host, code)
        host.crash()
    host.start()
    invitations = host.expect("GET", "/v1/invitations")["invitations"]
    assert [each for each in invitations if not each["joined"]] == []
    assert "keys" in join(host, invite(host))


def test_key_is_withheld_if_the_outdated_file_cannot_even_be_deleted(host):
    code = invite(host)
    with failing_disk(EROFS):
        assert "cannot save its use (Read-only file system)" in join(host, code)["refused"]
        assert host.request("DELETE", "/v1/invitations")[0] == 507


def test_invitation_that_never_reached_a_read_only_disk_works_until_a_restart(host):
    invite(host)
    with failing_disk(EROFS):
        code = invite(host)
        assert "keys" in join(host, code)
        assert "its limit" in join(host, code)["refused"]
        host.crash()
    host.start()
    assert host.program.invitations.answer_request(Request(code).datagram, GUEST) is None


def test_revocation_succeeds_if_the_disk_was_always_read_only(host):
    with failing_disk(EROFS):
        invite(host)
        assert host.expect("DELETE", "/v1/invitations")["ended"] == 1


def test_pings_logins_and_reloads_work_on_a_full_disk(host):
    host.expect("POST", "/v1/heartbeats", {"name": "backup", "every": "1d"})
    with failing_disk():
        assert host.request("POST", "/v1/silences", {"nodes": "n0", "seconds": 60})[0] == 507
        assert host.request("POST", "/v1/heartbeats/backup/ping", {"event": "0"})[0] == 507
        assert len(host.expect("GET", "/v1/heartbeats/backup/runs")["runs"]) == 1
        assert host.expect("POST", "/v1/reload")["reloaded"]
        _, headers, _ = host.run(send_request(host.app, "POST", "/login", b"password=admin"))
        assert "set-cookie" in headers


@pytest.mark.parametrize("route", ["DELETE /v1/invitations", "POST /v1/leave"])
def test_revocation_fails_for_as_long_as_a_restart_would_undo_it(host, route):
    invite(host)
    with failing_disk(EROFS):
        for _ in range(2):
            status, response = host.request(*route.split())
            assert status == 507 and "a restart may reopen" in response["error"]
    assert host.request(*route.split())[0] < 300


@pytest.mark.parametrize("seconds_apart", [0, 30])
def test_peer_remembers_a_revocation_that_the_disk_has_lost(seconds_apart):
    with Cluster(()) as cluster:
        cluster.replace(wheel, "map_wheel", lambda: b"wheel")
        cluster.start("n0", "n1")
        cluster.wait(15)
        request = Request(invite(host := cluster["n0"]))
        with failing_disk(EROFS):
            host.request("DELETE", "/v1/invitations")
            cluster.wait(1)
            host.crash()
        cluster.isolate("n0")
        host.start()
        cluster.wait(seconds_apart)
        cluster.isolate()
        for _ in range(2000):
            response = host.call(host.program.invitations.answer_request, request.datagram, GUEST)
            assert "refused" in request.decrypt_response(response)
            if "revoked" in request.decrypt_response(response)["refused"]:
                return
            cluster.wait(0.02)
        pytest.fail("the revocation has not come back")
