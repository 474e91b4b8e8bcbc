"""Failed and restarting systemd units."""

import os

import pytest

from priomon_node.inspection.host import Output
from priomon_node.inspection.systemd import collect, parse_listing


def serve(host, name="app.service", active="active", sub="running", uptime=9000, **properties):
    started = int((host.monotonic_time() - uptime) * 1e6)
    unit = {"Id": name, "ActiveState": active, "SubState": sub, "Result": "success"}
    unit |= {"InactiveExitTimestampMonotonic": started} | properties

    def systemctl(command, *arguments):
        if command == "list-units":
            others = "-.mount loaded active mounted /\ncron.service loaded active running Cron\n"
            return Output(0, f"{others}* {name} loaded {active} {sub} An example\n")
        cron = ""
        if "cron.service" in arguments:
            cron = "Id=cron.service\nActiveState=active\nSubState=running\n\n"
        return Output(0, cron + "".join(f"{key}={value}\n" for key, value in unit.items()))

    host.write("run/systemd/system/marker")
    host.programs["systemctl"] = systemctl


def test_failed_service_reports_its_exit_status(host):
    serve(host, active="failed", sub="failed", Result="exit-code", ExecMainStatus=3)
    assert host.inspect() == {
        "app.service": ("failing", "app.service has failed: it exited with status 3."),
        "cron.service": ("ok", "cron.service is active."),
    }


def test_failed_mount_is_reported(host):
    serve(host, "srv.mount", "failed", "failed", Result="timeout")
    assert host.inspect()["srv.mount"] == ("failing", "srv.mount has failed: it timed out.")


@pytest.mark.parametrize(("result", "expected"), [("signal", "warning"), ("success", "ok")])
def test_pending_restart_is_a_warning_only_after_a_crash(host, result, expected):
    serve(host, active="activating", sub="auto-restart", Result=result)
    assert host.inspect()["app.service"][0] == expected


@pytest.mark.parametrize(("sub", "is_starting"), [("start", True), ("auto-restart", False)])
def test_activating_unit_is_starting_unless_it_waits_after_a_successful_run(host, sub, is_starting):
    serve(host, active="activating", sub=sub)
    starting = {item.name: item.is_starting for item in collect(host, {}).items}
    assert starting == {"app.service": is_starting, "cron.service": False}


@pytest.mark.parametrize(
    ("name", "expected"), [("app.service", "failing"), ("getty@tty1.service", "ok")]
)
def test_slow_restart_loop_is_reported_as_failing_except_for_login_prompts(host, name, expected):
    serve(host, name, uptime=100, NRestarts=7)
    assert host.inspect()[name][0] == "ok"
    host.now += 300
    serve(host, name, uptime=100, NRestarts=8)
    assert host.inspect()[name][0] == expected


def test_unreachable_systemd_bus_gives_unknown_status(host):
    serve(host)
    host.programs["systemctl"] = lambda *_: Output(1, "", "Failed to connect to bus\nMore\n")
    reason = "systemd cannot be read: Failed to connect to bus."
    assert host.inspect() == {"systemd": ("unknown", reason)}


def test_rare_crash_seen_during_the_restart_delay_is_not_a_loop(host):
    serve(host, NRestarts=7)
    host.inspect()
    serve(host, active="activating", sub="auto-restart", uptime=1, NRestarts=7, Result="signal")
    host.inspect()
    host.now += 10
    serve(host, uptime=1, NRestarts=8)
    assert host.inspect()["app.service"][0] == "warning"
    assert host.inspect(after=60)["app.service"][0] == "ok"


def record_start(host, name):
    """Give a service a new invocation ID, as systemd does."""
    link = host.root / f"run/systemd/units/invocation:{name}"
    link.parent.mkdir(exist_ok=True)
    link.unlink(missing_ok=True)
    link.symlink_to(str(host.now))
    os.utime(link.parent, (host.now, host.now))


def test_systemctl_is_asked_only_about_services_that_have_restarted(host):
    serve(host)
    record_start(host, "cron.service")
    record_start(host, "app.service")
    first = host.inspect()
    assert (host.inspect(after=30), host.commands) == (first, [])
    assert (host.inspect(after=300), len(host.commands)) == (first, 1)  # only the listing

    serve(host, uptime=1, NRestarts=5)
    record_start(host, "app.service")
    assert host.inspect(after=30)["app.service"][0] == "warning"
    assert host.commands[-1].endswith(" -- app.service")


def test_failed_unit_is_queried_on_every_run_so_that_a_reset_is_noticed(host):
    serve(host, active="failed", sub="failed")
    record_start(host, "cron.service")
    assert host.inspect()["app.service"][0] == "failing"
    serve(host, active="inactive", sub="dead")
    assert host.inspect(after=30)["app.service"][0] == "ok"


@pytest.mark.parametrize("line_break", ["\n", "\n" + 40 * " ", "\u2028", "\x0c"])
@pytest.mark.parametrize("rest", ["b", "*.service loaded failed failed"])
def test_line_break_in_a_description_is_not_taken_for_a_unit(line_break, rest):
    # The description of a mount is its path, which any user can choose with FUSE.
    listing = (
        f"tmp-a.mount loaded active mounted /tmp/a{line_break}{rest}\n"
        "* srv-my\\x2ddata.mount loaded failed failed /srv/my-data\n"
        "  user@0.service loaded active running User Manager\n"
    )
    assert parse_listing(listing) == {
        "srv-my\\x2ddata.mount": "failed failed",
        "user@0.service": "active running",
    }
