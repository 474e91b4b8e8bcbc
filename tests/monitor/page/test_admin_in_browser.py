"""The admin's forms, in a real browser at the width of a phone, on two real agents.

The tests share the agents and the browser, and each uses names of its own. The first one needs the
cluster to be empty.
"""

import json
import os
import subprocess
from contextlib import ExitStack, closing
from datetime import date, timedelta
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest
import yaml
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from priomon_node.client.http_client import Client
from priomon_node.network.keys import Key, write_key
from priomon_node.network.tokens import Permission, derive_token
from tests.support.agent_process import Running
from tests.support.agent_server import run
from tests.support.axe import find_violations
from tests.support.browser import PHONE, retry_while_page_changes, visiting
from tests.support.page_browser import enter_password, ignore_host_usage, log_in_as_reader
from tests.support.ports import free_port
from tests.support.sites import Site
from tests.support.status_page import serving_site
from tests.support.waiting import WAIT_SECONDS, until
from tests.support.webhook_server import WebhookServer, serving

pytestmark = pytest.mark.browser

DESKTOP = {"width": 1280, "height": 900, "deviceScaleFactor": 1, "mobile": False}
# Native pickers cannot be typed into in the same way in every locale.
PICK_SCRIPT = """
const [control, value] = arguments;
control.value = value;
control.dispatchEvent(new Event("input", { bubbles: true }));
"""
RECORD_SCRIPT = """
const original = fetch;
window.bodies = [];
window.fetch = (url, options) => {
  if (options?.body) bodies.push(JSON.parse(options.body));
  return original(url, options);
};
"""
# Changes a setting without the form, which makes the page fetch all its data again.
CHANGE_ELSEWHERE_SCRIPT = """
const { send } = await import("./static/lib/api.js");
await send("v1/settings", { public_url: "https://a.example" });
"""
HOLD_REQUEST_SCRIPT = """
const original = fetch;
window.fetch = (url, options) =>
  options?.body
    ? new Promise((resolve) => (window.refuse = () => resolve(new Response("{}", { status: 401 }))))
    : original(url, options);
"""
IS_ALERT_IN_VIEW_SCRIPT = """
const alert = document.querySelector("dialog [role=alert]");
const { x, y, width, height } = alert.getBoundingClientRect();
return alert.contains(document.elementFromPoint(x + width / 2, y + height - 5));
"""
OVERFLOW_SCRIPT = """
const box = document.querySelector("dialog") ?? document.documentElement;
return box.scrollWidth > box.clientWidth;
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Start the agents pi and nas. The browser uses pi, and `get` reads from nas."""
    folder, key = tmp_path_factory.mktemp("cluster"), Key.generate()
    write_key(folder / "key", key)
    options = [*ignore_host_usage(folder), "--key-file", str(folder / "key"), "--period", "0.5"]
    options += ["--check-networks", "127.0.0.1/32"]
    with ExitStack() as stack:
        pi = Running(folder, "pi", *options)
        stack.callback(pi.end)
        nas = Running(folder, "nas", *options, "--seeds", pi.address)
        stack.callback(nas.end)
        password = derive_token(key, Permission.COMMAND)
        client = stack.enter_context(closing(Client(f"http://127.0.0.1:{nas.http}", password)))
        yield SimpleNamespace(
            url=f"http://127.0.0.1:{pi.http}",
            key=key,
            key_file=folder / "key",
            password=password,
            get=lambda path, key: client.request("GET", path, key)[key],
            nas=nas,
        )


@pytest.fixture(scope="module")
def browser(cluster, screenshots):
    with visiting(screenshots) as visitor:
        visitor.site = cluster.url
        visitor.emulate("light", **PHONE)
        yield visitor


@pytest.fixture
def admin(browser, cluster):
    """Yield the browser, logged in as admin."""
    browser.open("/")
    if "Logged in as admin" not in until(lambda: browser.read("#session, #hint")):
        browser.open("/login")
        enter_password(browser, cluster.password)
        browser.until("#session", "Logged in")
    yield browser
    assert [text for text in browser.complaints() if "status of 4" not in text] == []


def go_to(visitor, page):
    visitor.click(f"nav a[href='#page={page}']")


def control(visitor, name):
    return retry_while_page_changes(lambda: visitor.driver.find_element(By.NAME, name))


def fill(visitor, **values):
    for name, value in values.items():
        element = control(visitor, name)
        if element.tag_name == "select" or element.get_attribute("type").endswith(
            ("time", "local")
        ):
            visitor.driver.execute_script(PICK_SCRIPT, element, value)
        else:
            element.send_keys(Keys.CONTROL, "a", Keys.NULL, Keys.DELETE, value)


def unfold(visitor, title):
    visitor.click(f"//dialog//summary[.='{title}']", By.XPATH)


def press_labelled(visitor, label):
    visitor.click(f"[aria-label='{label}']")


def until_closed(visitor):
    until(lambda: not visitor.evaluate("return document.querySelector('dialog') !== null"))


def until_listed(visitor, card, text):
    until(lambda: text in visitor.read(card))


def until_error_at(visitor, name, text):
    """Wait until a control has the focus, and an error that starts with `text`."""
    visitor.until_focused(f"[name={name}][aria-invalid]")
    visitor.until(f"[name={name}] ~ .error", text)


def inspect(visitor, name):
    """Check the accessibility and the width of what is on the screen, in both themes."""
    for device, size, colours in (("desktop", DESKTOP, "dark"), ("phone", PHONE, "light")):
        visitor.emulate(colours, **size)
        assert not visitor.evaluate(OVERFLOW_SCRIPT)
        assert find_violations(visitor) == []
        if "SCREENSHOTS" in os.environ:  # they take longer than the rest of the test
            visitor.keep(f"admin-{name}-{device}")


def test_read_only_user_gets_next_steps_and_commands(browser, cluster):
    log_in_as_reader(browser, cluster.key)
    browser.until("#next-steps", "Next steps")
    inspect(browser, "next-steps")
    browser.press("Add channel")
    browser.until("dialog code", "priomon alerts notify")
    press_labelled(browser, "Close")
    go_to(browser, "settings")
    until_listed(browser, "#rules", "memory_full")
    assert "Edit" not in browser.read("#rules")


def test_admin_sets_up_a_check_a_heartbeat_a_channel_and_maintenance(admin, cluster):
    webhook = WebhookServer()
    with serving_site() as site, serving(webhook):
        go_to(admin, "checks")
        admin.press("Add check")
        fill(admin, target=site, name="shop")
        unfold(admin, "Group and status page")
        fill(admin, public="Online shop")
        admin.press("Add check")
        admin.until("#headline", "shop")
        until(lambda: cluster.get("/v1/checks/shop", "check")["state"] == "up")

        go_to(admin, "jobs")
        admin.press("Add heartbeat")
        admin.press("On a cron schedule")
        fill(admin, name="backup", cron="0 25 * * *")
        admin.press("Add heartbeat")
        until_error_at(admin, "cron", "bad hour")
        inspect(admin, "heartbeat")
        fill(admin, cron="0 3 * * * restic backup /srv")
        admin.press("Add heartbeat")
        admin.until("dialog h2", "Let backup report its runs")
        inspect(admin, "ping")
        line = admin.read("dialog .command ~ .command code")
        for command, state in (("false | cat", "down"), ("cd / && true", "up")):
            job = line.removeprefix("0 3 * * * ").replace("COMMAND", command)
            subprocess.run(["sh", "-c", job], check=True, env={"PATH": os.defpath})
            assert cluster.get("/v1/heartbeats", "heartbeats")[0]["state"] == state
        admin.press("Done")

        go_to(admin, "settings")
        admin.press("Add channel")
        admin.press("Webhook")
        fill(admin, address=f"http://{webhook.address}/hook", severity="critical")
        admin.press("Add channel")
        until_listed(admin, "#channels", "Gets critical alerts")
        admin.press("Test")
        until_listed(admin, "#channels", "Worked")
        assert [path for path, _, _ in webhook.requests] == ["/hook"]

        # The silence stays in the shared cluster, so it must not be in effect during the tests.
        weekday = f"{date.today() + timedelta(days=3):%A}"
        day = weekday[:3].lower()
        admin.press("Add silence")
        admin.press("Repeatedly")
        fill(admin, nodes="shpo", repeat=day, time="04:30", timezone="Europe/Berlin", length="2")
        admin.press("Plan silence")
        until_error_at(admin, "nodes", "")
        inspect(admin, "maintenance")
        fill(admin, nodes="shop", reason="new disks")
        admin.press("Plan silence")
        until_listed(admin, "#silences", f"{weekday}s at 04:30 (Europe/Berlin), for 2 h")
        (plan,) = until(lambda: cluster.get("/v1/silences", "maintenance"))
        assert (plan["nodes"], plan["cron"], plan["seconds"]) == ("shop", f"30 4 * * {day}", 7200)

        fill(admin, status_title="Our services", public_url="monitor")
        admin.press("Save settings")
        until_error_at(admin, "public_url", "expected a URL")
        fill(admin, public_url="")
        admin.press("Save settings")
        admin.until("#cluster-settings [role=status]", "Saved")
        inspect(admin, "settings")
        until(lambda: cluster.get("/v1/settings", "settings")["status_title"] == "Our services")
        page = cluster.nas.get_text("/status")
        assert all(text in page for text in ("Our services", "Online shop", "<h2>Maintenance"))


def test_failing_check_is_saved_only_on_request_and_an_edit_keeps_its_secrets(admin, cluster):
    def definitions():
        return cluster.get("/v1/check-definitions", "checks")

    with serving_site(502) as site:
        go_to(admin, "checks")
        admin.press("Add check")
        unfold(admin, "Request and response")
        fill(admin, target=site, name="api", headers="X-Key: secret", expect="status is ok")
        unfold(admin, "Request and response")
        admin.press("Add check")
        until_error_at(admin, "expect", "expected")
        fill(admin, expect="status == ok\nqueue < 100")
        admin.press("Add check")
        admin.until("dialog [role=alert]", "Not saved")
        assert admin.read("dialog [role=alert]").count("HTTP 502") == 2
        assert admin.evaluate(IS_ALERT_IN_VIEW_SCRIPT)
        until(lambda: "api" not in definitions())
        inspect(admin, "check")
        admin.press("Save anyway")
        admin.until("#headline", "api")
        admin.press("Pause")
        admin.press("Pause api")
        before = until(lambda: definitions().get("api", {}).get("paused") and definitions()["api"])
        assert before["expect"] == ["status == ok", "queue < 100"]

        until_closed(admin)
        admin.press("Edit")
        assert control(admin, "headers").get_property("value") == "X-Key: ***"
        fill(admin, every="5 min")
        admin.press("Save")
        until_closed(admin)
        assert admin.driver.switch_to.active_element.text == "Edit"
        until(lambda: definitions()["api"] == before | {"every": "5m"})


def test_heartbeat_is_edited_but_never_replaced_by_a_new_one(admin, cluster):
    def find_sync():
        heartbeats = cluster.get("/v1/heartbeats", "heartbeats")
        return next((each for each in heartbeats if each["name"] == "sync"), None)

    go_to(admin, "jobs")
    admin.press("Add heartbeat")
    fill(admin, name="sync", every="1h\n")
    admin.press("Done")
    before = until(find_sync)
    until_listed(admin, "main", "sync")
    admin.press("Add heartbeat")
    fill(admin, name="sync", every="2h\n")
    until_error_at(admin, "name", "a heartbeat named sync exists")
    admin.press("Edit the existing one")
    admin.until("dialog h2", "Edit sync")
    fill(admin, every="1d\n")
    until(lambda: find_sync()["every_seconds"] == 86400)
    assert find_sync()["grace_seconds"] == 360  # as the form has shown
    admin.open("/#check=sync")
    admin.press("Edit")
    fill(admin, grace="20m\n")
    until(lambda: find_sync()["grace_seconds"] == 1200)
    assert (find_sync()["every_seconds"], find_sync()["ping_path"]) == (86400, before["ping_path"])


def test_warning_about_a_new_heartbeat_comes_before_its_url(admin):
    go_to(admin, "jobs")
    admin.press("Add heartbeat")
    unfold(admin, "More options")
    fill(admin, name="mirror", depends="nowhere", every="1h\n")
    until_listed(admin, "dialog", "matches nowhere yet")
    admin.press("Done")
    until_listed(admin, "dialog", "/ping/")
    admin.press("Done")


def test_channel_is_edited_and_removed(admin, cluster):
    go_to(admin, "settings")
    admin.press("Add channel")
    admin.press("Other")
    fill(admin, address="command:siren\n")
    until_error_at(admin, "address", "command runs code")
    admin.press("E-mail")
    fill(
        admin, address=f"127.0.0.1:{free_port()}", user="ann", password="p@/?#", to="a@example.org"
    )
    inspect(admin, "channel")
    admin.press("Add channel")
    press_labelled(admin, "Test smtp 127.0.0.1")
    until_listed(admin, "#channels", "Connection refused")
    press_labelled(admin, "Edit smtp 127.0.0.1")
    fill(admin, rules="disk_ful\n")
    admin.until("dialog h2", "Saved, with a warning")
    admin.press("Done")
    until_listed(admin, "#channels", "Gets alerts of disk_ful")
    press_labelled(admin, "Edit smtp 127.0.0.1")
    fill(admin, rules="down", name="ops", quiet_hours="22-7\n")
    until_listed(admin, "#channels", "Warnings wait during 22:00-07:00 ")
    admin.keep("named-channel")
    press_labelled(admin, "Remove ops")
    admin.press("Remove channel")
    until(lambda: "smtp" not in admin.read("#channels"))


def test_rule_form_has_the_fields_of_its_rule_and_sends_only_changes(admin, cluster):
    def field_names():
        control(admin, "severity")
        return admin.evaluate(
            "return [...document.querySelectorAll('dialog [name]')].map((each) => each.name)"
        )

    go_to(admin, "settings")
    until_listed(admin, "#rules", "memory_full")
    assert "heartbeat_late" not in admin.read("#rules")
    admin.press(admin.read("#rules [aria-expanded]"))
    press_labelled(admin, "Edit heartbeat_late")
    assert field_names() == ["severity", "for", "subjects", "advice"]
    admin.press("Cancel")
    admin.until_focused("[aria-label='Edit heartbeat_late']")
    admin.press("Show fewer")  # rules that are added or changed are listed even so

    press_labelled(admin, "Edit away")
    admin.driver.execute_script(RECORD_SCRIPT)
    fill(admin, **{"for": "soon\n"})
    until_error_at(admin, "for", "expected a time")
    fill(admin, **{"for": "30m\n"})
    until_listed(admin, "#rules", "has not come back, for 30 min")
    assert admin.evaluate("return bodies.at(-1)") == {"rule": "away", "for": "30m"}
    assert admin.read("#rules").count("has not come back") == 1  # the default is overridden
    until_closed(admin)

    press_labelled(admin, "Edit disk_filling")
    fill(admin, rule="filling_too", nodes="db-*")
    inspect(admin, "rule")
    admin.press("Save as new rule")
    until_listed(admin, "#rules", "within 12 h at its current rate, for 10 min\nNo machine matches")
    press_labelled(admin, "Remove filling_too (db-*)")
    admin.press("Remove rule")
    until(lambda: "filling_too" not in admin.read("#rules"))

    admin.press("Add rule")
    fill(admin, rule="busy", metric="cpu")
    admin.press("Add rule")
    until_error_at(admin, "above", "a custom rule needs")
    fill(admin, above="99.5", severity="off")
    admin.press("Add rule")
    until_listed(admin, "#rules", "cpu is 99.5% or above")
    until_closed(admin)

    press_labelled(admin, "Edit busy")
    control(admin, "average").click()
    fill(admin, resolve_at="70")
    inspect(admin, "rule-average")
    fill(admin, **{"for": "5m\n"})
    until_listed(admin, "#rules", "cpu averages 99.5% or above, for 5 min; resolves at 70%")


def test_silence_is_ended_and_a_plan_is_moved(admin, cluster):
    def plans():
        return [
            each for each in cluster.get("/v1/silences", "maintenance") if each["nodes"] == "nas"
        ]

    go_to(admin, "settings")
    admin.press("Add silence")
    fill(admin, nodes="pi\n")
    until_listed(admin, "#silences", "Silenced until")
    press_labelled(admin, "End pi")
    admin.press("End silence")
    until(lambda: "Silenced" not in admin.read("#silences"))

    day = date.today() + timedelta(days=3)
    admin.press("Add silence")
    admin.press("Later")
    fill(admin, nodes="nas", at=f"{day}T02:00", timezone="Asia/Tokyo")
    admin.press("Plan silence")
    (plan,) = until(plans)
    press_labelled(admin, "Edit nas")
    assert control(admin, "at").get_property("value") == f"{day}T02:00"
    fill(admin, at=f"{day}T03:00")
    admin.press("Save")
    until(lambda: [each["at"] for each in plans()] == [plan["at"] + 3600])
    until_closed(admin)
    press_labelled(admin, "Remove nas")
    admin.press("Remove silence")
    until(lambda: not plans())


def test_refresh_keeps_the_focus_and_typed_text(admin, cluster):
    go_to(admin, "settings")
    fill(admin, status_notice="unfinished")
    admin.driver.execute_script(CHANGE_ELSEWHERE_SCRIPT)
    until(lambda: control(admin, "public_url").get_property("value") == "https://a.example")
    admin.until_focused("[name=status_notice]")
    assert control(admin, "status_notice").get_property("value") == "unfinished"


def test_invitation_asks_for_the_password_again(admin, cluster):
    press_labelled(admin, "Add a machine")
    admin.press("Create invitation")
    until_listed(admin, "dialog [role=alert]", "admin password again")
    inspect(admin, "invite")
    fill(admin, password=cluster.password)
    admin.press("Create invitation")
    # The password is accepted. The invitation still fails, because the agent is on loopback.
    until(lambda: "admin password again" not in admin.read("dialog"))


def test_check_shows_its_dependencies_and_the_number_that_fails(admin, cluster):
    with (
        Site(lambda request: request.reply(200, b'{"queue": 250}')) as site,
        closing(Client(cluster.url, cluster.password)) as client,
    ):
        check = {"name": "queue", "target": site.url, "expect": ["queue < 100"], "depends": ["nas"]}
        client.request("POST", "/v1/checks", "check", check | {"every": "10s"}, WAIT_SECONDS)
        admin.open("/#check=queue")
        until_listed(admin, "main", "queue was 250")
        assert "Depends on nas" in admin.read("main")
        inspect(admin, "failing-check")


def send(cluster, method, path, body=None):
    """Make a change as another admin."""
    with closing(Client(cluster.url, cluster.password)) as client:
        key = {"checks": "removed" if method == "DELETE" else "check", "alerts": "warnings"}
        return client.request(method, f"/v1/{path}", key[path.split("/")[0]], body, WAIT_SECONDS)


def test_addition_that_clashes_offers_to_edit_the_other(admin, cluster):
    hook = f"http://127.0.0.1:{free_port()}/secret"
    send(cluster, "POST", "alerts/channels", {"add": hook, "name": "pager"})
    go_to(admin, "settings")
    admin.press("Add channel")
    admin.press("Webhook")
    fill(admin, address=hook, name="shop-only\n")
    until_error_at(admin, "address", "the channel pager has this address")
    inspect(admin, "clash")
    admin.press("Edit the existing one")
    admin.until("dialog h2", "Edit pager")
    control(admin, "hasAddress").click()
    fill(admin, address=f"{hook}2\n")
    until_closed(admin)
    until_listed(admin, "#channels", "Gets all alerts through http 127.0.0.1\nNot used")

    admin.press("Add rule")
    fill(admin, rule="disk_full", metric="storage", nodes="nas", above="80\n")
    until_error_at(admin, "rule", "the rule disk_full exists")
    admin.press("Edit the existing one")
    admin.until("dialog h2", "Edit disk_full")
    admin.press("Cancel")

    for length in ("168", "1"):
        until_closed(admin)
        admin.press("Add silence")
        fill(admin, nodes="later-*", reason=f"{length} hours", length=f"{length}\n")
    until_error_at(admin, "nodes", "later-* is already silenced for 7 days (168 hours)")
    admin.press("Edit the existing one")
    admin.until("dialog h2", "Edit silence")
    fill(admin, reason="new disks\n")
    until_listed(admin, "#silences", "new disks")
    silences = admin.driver.execute_script("return (await (await fetch('v1/silences')).json())")
    assert [round(each["seconds"] / 3600) for each in silences["silences"]] == [168]


def test_stale_form_undoes_no_change_of_another_admin(admin, cluster):
    def open_form():
        until_closed(admin)
        admin.press("Edit")
        control(admin, "every")

    with serving_site() as site:
        send(cluster, "POST", "checks", {"name": "wiki", "target": site})
        admin.open("/#check=wiki")
        open_form()
        send(cluster, "POST", "checks/wiki/pause", {})
        send(cluster, "PATCH", "checks/wiki", {"slow": "3s"})
        fill(admin, every="5m\n")
        until_listed(admin, "dialog [role=alert]", "somebody has just changed slow")
        inspect(admin, "stale")
        admin.press("Save")
        expected = {"target": site, "every": "5m", "slow": "3s", "paused": True}
        until(lambda: cluster.get("/v1/check-definitions", "checks")["wiki"] == expected)
        open_form()
        send(cluster, "DELETE", "checks/wiki")
        fill(admin, every="9m\n")
        until_listed(admin, "dialog [role=alert]", "somebody has removed this")


def test_stale_settings_undo_no_change_of_another_admin(admin, cluster):
    go_to(admin, "settings")
    fill(admin, status_notice="mine")
    admin.driver.execute_script(CHANGE_ELSEWHERE_SCRIPT.replace("public_url", "status_notice"))
    admin.press("Save settings")
    until_listed(admin, "#cluster-settings [role=alert]", "somebody has just changed")
    assert control(admin, "status_notice").get_property("value") == "https://a.example"


NEXT_WEEK = date.today() + timedelta(days=7)
# For each form: the request that adds its item, the view and a word in its Edit button's label,
# and one edit after the other. The agent spells the values as they are typed here.
FORMS = {
    "check": (
        ("checks", {"name": "every-field", "target": "http://127.0.0.1:{port}/"}),
        ("check=every-field", ""),
        "target=http://127.0.0.1:{port}/a|every=5m|status=200, 302|contains=ok|expect=a == 1"
        "|headers=X-Key: secret|follow_redirects|verify_tls|timeout=3s|slow=2s|nodes=pi|probes=1"
        "|depends=nas|group=Web|public=Fields",
    ),
    "heartbeat": (
        ("heartbeats", {"name": "every-job", "every": "1d", "grace": "1h"}),
        ("check=every-job", ""),
        "every=2 h|grace=5 min|depends=nas|notify_output|token=",
    ),
    "cron heartbeat": (
        ("heartbeats", {"name": "every-cron", "cron": "0 3 * * *"}),
        ("check=every-cron", ""),
        "cron=0 * * * *|timezone=Asia/Tokyo|grace=5 min|depends=nas|notify_output|token=",
    ),
    "channel": (
        ("alerts/channels", {"add": "http://127.0.0.1:{port}/hook", "name": "every-hook"}),
        ("page=settings", "every-hook"),
        "severity=warning|subjects=nas, pi|rules=down|quiet_hours=22:00-07:00 UTC"
        "|name=every-hook2|hasAddress=",
    ),
    "rule": (
        ("alerts/rules", {"rule": "every_rule", "metric": "cpu", "above": 99, "nodes": "x-*"}),
        ("page=settings", "every_rule"),
        "metric=memory|above=98|resolve_at=90|severity=off|for=5 min|average|nodes=y-*, z-*"
        "|advice=Look.|average|resolve_at=|within=2 h|within=|below=1|rule=every_rule",
    ),
    "plan": (
        ("silences", {"nodes": "every-p*", "seconds": 3600, "at": f"{NEXT_WEEK} 02:00"}),
        ("page=settings", "every-p"),
        f"at={NEXT_WEEK}T03:00|timezone=Africa/Abidjan|timezone=Asia/Tokyo|length=3|unit=86400"
        "|reason=disks|subject=/srv|rule=disk_full|nodes=every-pl*",
    ),
    "recurring plan": (
        ("silences", {"nodes": "every-r*", "seconds": 3600, "cron": "0 2 * * sun"}),
        ("page=settings", "every-r"),
        "repeat=mon|time=04:30|timezone=Asia/Tokyo|length=3|unit=60|reason=disks|subject=/srv"
        "|rule=disk_full|nodes=every-re*",
    ),
}
REOPEN_SCRIPT = """
(await import("./static/components/dialog.js")).closeDialog();
await new Promise((resolve) => setTimeout(resolve));
const buttons = [...document.querySelectorAll("main button")];
const label = new RegExp(`^Edit.*${arguments[0]}`);
const button = buttons.find((it) => label.test((it.ariaLabel ?? it.innerText).trim()));
button?.click();
return Boolean(button);
"""
EDIT_SCRIPT = """
const control = document.querySelector(`dialog [name=${arguments[0]}]`);
if (arguments[1] === null) control.click();
else if (control.type !== "checkbox") control.value = arguments[1];
control.dispatchEvent(new Event("input", { bubbles: true }));
await new Promise((resolve) => setTimeout(resolve));
"""
READ_FORM_SCRIPT = """
const controls = [...document.querySelectorAll("dialog [name]")];
const read = (it) => (it.type === "checkbox" ? it.checked : it.value);
return Object.fromEntries(controls.map((it) => [it.name, read(it)]));
"""


@pytest.mark.parametrize("form", FORMS)
def test_form_saves_what_it_shows_in_every_field(admin, cluster, form):
    (path, body), (view, label), edits = FORMS[form]

    def open_form():
        until(lambda: admin.driver.execute_script(REOPEN_SCRIPT, label))
        return until(lambda: admin.evaluate(READ_FORM_SCRIPT))

    def shows(values):  # a forecast has no control for an average
        return {"average": False} | open_form() == {"average": False} | values

    with Site(lambda request: request.reply(200, b'{"a": 1, "ok": 1}')) as site:
        port = str(urlsplit(site.url).port)
        body = json.loads(json.dumps(body).replace("{port}", port))
        with closing(Client(cluster.url, cluster.password)) as client:
            client.request("POST", f"/v1/{path}", "warnings", body, WAIT_SECONDS)
        admin.open(f"/#{view}")
        until_listed(admin, "main", "every")
        steps = [step.partition("=") for step in edits.replace("{port}", port).split("|")]
        assert open_form().keys() == {name for name, _, _ in steps}
        for name, has_value, value in steps:
            edit = value if has_value else None
            shown = admin.driver.execute_script(EDIT_SCRIPT + READ_FORM_SCRIPT, name, edit)
            admin.driver.execute_script("document.querySelector('dialog form').requestSubmit()")
            until(lambda: not admin.evaluate(READ_FORM_SCRIPT))
            if "headers" in shown:
                shown["headers"] = shown["headers"].replace("secret", "***")
            # The list behind the form may not have the change yet.
            until(lambda shown=shown: shows(shown))
        admin.press("Cancel")


def test_mail_server_may_have_a_scheme(admin, cluster):
    go_to(admin, "settings")
    admin.press("Add channel")
    admin.press("E-mail")
    fill(admin, to="a@example.org", name="mail", address="https://localhost/\n")
    until_error_at(admin, "address", "expected a server")
    fill(admin, address=f"smtp://localhost:{free_port()}\n")
    until_listed(admin, "#channels", "through smtp localhost")


def export_secrets(cluster):
    """Return the whole configuration, with its secrets as they are saved."""
    options = ("--url", cluster.url, "--key-file", str(cluster.key_file))
    return yaml.safe_load(run("export", "--secrets", *options).stdout)


def test_settings_save_what_they_show_in_every_field(admin, cluster):
    read_form = READ_FORM_SCRIPT.replace("dialog", "#cluster-settings")
    go_to(admin, "settings")
    with serving(WebhookServer()) as port:
        typed = {
            "watchdog": f"http://127.0.0.1:{port}/known",  # first, so that the others must keep it
            "status_title": "Our <shop>",
            "status_notice": "Two\nlines",
            "public_url": "https://b.example/monitor",
        }
        assert until(lambda: admin.evaluate(read_form)).keys() == typed.keys()
        for name, value in typed.items():
            fill(admin, **{name: value})
            admin.press("Save settings")
            admin.until("#cluster-settings [role=status]", "Saved")
        assert export_secrets(cluster)["settings"] == typed
        admin.driver.refresh()
        shown = until(lambda: admin.evaluate(read_form))
        assert "known" not in shown["watchdog"]
        assert shown == typed | {"watchdog": shown["watchdog"]}
        fill(admin, **dict.fromkeys(typed, ""))
        admin.press("Save settings")
        admin.until("#cluster-settings [role=status]", "Saved")
    assert not export_secrets(cluster).get("settings")


# For each form: the request that adds its item, its view, the secret fields and what they save.
SECRETS = {
    "check": (
        ("checks", {"target": "http://127.0.0.1:{port}/", "headers": ["X-Key: old"]}),
        "check=secret-check",
        {"headers": "X-Key: n3w s3cret"},
        "X-Key: n3w s3cret",
    ),
    "heartbeat": (
        ("heartbeats", {"every": "1d"}),
        "check=secret-heartbeat",
        {"token": "0123456789abcdef0123456789abcdef"},
        "0123456789abcdef0123456789abcdef",
    ),
    "webhook": (
        ("alerts/channels", {"add": "http://127.0.0.1:{port}/old"}),
        "page=settings",
        {"hasAddress": None, "address": "http://127.0.0.1:{port}/new?key=a%20b"},
        "http://127.0.0.1:{port}/new?key=a%20b",
    ),
    "mail": (
        ("alerts/channels", {"add": "smtp://localhost:{port}/?to=old@example.org"}),
        "page=settings",
        {"hasAddress": None, "address": "localhost:{port}", "to": "a@example.org,b@example.org"}
        | {"user": "me@home", "password": " p@ss/w:rd"},
        "smtp://me%40home:%20p%40ss%2Fw%3Ard@localhost:{port}/?to=a%40example.org&to=b%40example.org",
    ),
}


@pytest.mark.parametrize("form", SECRETS)
def test_form_saves_a_secret_as_typed_and_keeps_it_in_a_later_edit(admin, cluster, form):
    def save(**values):
        until(lambda: admin.driver.execute_script(REOPEN_SCRIPT, label))
        assert saved not in json.dumps(until(lambda: admin.evaluate(READ_FORM_SCRIPT)))
        for name, value in values.items():
            admin.driver.execute_script(EDIT_SCRIPT, name, value)
        admin.driver.execute_script("document.querySelector('dialog form').requestSubmit()")
        until(lambda: not admin.evaluate(READ_FORM_SCRIPT))
        assert saved in json.dumps(export_secrets(cluster)).replace('": "', ": ")

    with Site(lambda request: request.reply(200, b"ok")) as site:
        case = json.dumps(SECRETS[form]).replace("{port}", str(urlsplit(site.url).port))
        (path, body), view, typed, saved = json.loads(case)
        body["name"] = f"secret-{form}"
        label = body["name"] if "add" in body else ""
        with closing(Client(cluster.url, cluster.password)) as client:
            client.request("POST", f"/v1/{path}", "warnings", body, WAIT_SECONDS)
        admin.open(f"/#{view}")
        until_listed(admin, "main", body["name"])
        save(**typed)
        admin.driver.refresh()  # so that the form starts from what is saved
        save(**{"subjects" if label else "depends": "nas"})


@pytest.mark.parametrize("view", ["settings", "history"])
def test_view_fits_a_phone_with_large_text(admin, view):
    def set_text_size(pixels):
        admin.driver.execute_cdp_cmd("Page.setFontSizes", {"fontSizes": {"standard": pixels}})

    admin.open(f"/#page={view}")
    admin.read("#rules li, .view > .figures")
    set_text_size(32)
    try:
        font_size = admin.evaluate("return getComputedStyle(document.documentElement).fontSize")
        assert font_size == "30px"  # the page uses 15 for the usual 16
        assert not admin.evaluate(OVERFLOW_SCRIPT)
    finally:
        set_text_size(16)


def test_form_stays_open_while_it_saves_and_offers_a_login_when_that_has_ended(admin):
    go_to(admin, "jobs")
    admin.press("Add heartbeat")
    admin.driver.execute_script(HOLD_REQUEST_SCRIPT)
    fill(admin, name="late", every="1h\n")
    until(lambda: admin.evaluate("return Boolean(window.refuse)"))
    admin.strike(Keys.ESCAPE * 2)
    admin.driver.execute_script("refuse()")
    until_listed(admin, "dialog [role=alert]", "your login has ended. Log in as admin")
