"""Shared checks against nginx and dnsmasq, in network namespaces that each test creates."""

import json
import shutil
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

import pytest

from priomon_node.network.keys import Key, write_key
from priomon_node.network.tokens import Permission, derive_token
from tests.support.failing_servers import SERVER_ADDRESS, failing_servers
from tests.support.waiting import WAIT_SECONDS, until

pytestmark = pytest.mark.verify

KEY = Key.generate()
BLACKBOX = "prometheus-blackbox-exporter"
CHECKS = {
    "steady": {"target": "https://steady.test/"},
    "hung": {"target": "http://hung.test:8001/", "timeout": "5s"},
    "refused": {"target": "refused.test:8002"},
    "error": {"target": "http://error.test/error"},
    "text": {"target": "http://text.test/page.html", "contains": "basket"},
    "expired": {"target": "https://expired.test/"},
    "expired-tls": {"target": "tls:expired.test"},
    "vanished": {"target": "http://vanished.test/"},
    "vanished-dns": {"target": "dns:vanished.test"},
    "wiki": {"target": "http://wiki.test:8003/"},
}
REASONS = {
    "hung": "hung.test:8001 did not answer within 5 s",
    "refused": "refused.test:8002 refused the connection",
    "error": "error.test answered HTTP 500 Internal Server Error",
    "text": "the response of text.test does not contain 'basket'",
    "expired": "the certificate of expired.test has expired",
    "expired-tls": "the certificate of expired.test:443 has expired",
    "vanished": "the name vanished.test does not exist",
    "vanished-dns": "the name vanished.test does not exist",
}
WIKI_REASON = "wiki.test:8003 is unreachable: No route to host"


@pytest.fixture
def servers(tmp_path):
    with failing_servers(tmp_path) as running:
        yield running


def fetch(machine, url, options=""):
    """Return the body of a URL as a machine sees it, or "" if the request fails."""
    options += f" --max-time {WAIT_SECONDS:.0f}"
    process = machine.start(f"curl -fs --noproxy '*' {options} '{url}'")
    return process.communicate(timeout=2 * WAIT_SECONDS)[0]


def start_cluster(servers, inbox):
    """Start the agents a, b and c, which append their notifications to the file `inbox`."""
    folder = servers.folder
    write_key(folder / "cluster.key", KEY)
    settings = {
        "bind": "0.0.0.0:7946",
        "seeds": "10.0.0.1",
        "key_file": "cluster.key",
        "notify": f'command:sh -c \'printf "%s\\n" "$(cat)" >> {inbox}\'',
        "alerts": {"check_partial": {"for": "1s", "subjects": "wiki"}},
    }
    (folder / "agent.yaml").write_text(json.dumps(settings))
    machines = [servers.add_machine(name) for name in "abc"]
    for machine in machines:
        log = folder / f"{machine.name}.log"
        options = f"--config {folder}/agent.yaml --state-dir {folder / machine.name}/state"
        machine.start(servers.isolated(f"priomon run {options} 2> {log}"))
    return machines


def ask_agent(machine, path, field):
    login = f"--oauth2-bearer '{derive_token(KEY, Permission.READ)}'"
    return json.loads(fetch(machine, f"http://127.0.0.1:7947{path}", login) or "{}").get(field, [])


def read_alerts(inbox):
    """Return the notified alerts about checks and heartbeats."""
    *lines, _ = inbox.read_text().split("\n")  # the last one may be incomplete
    parts = [part for line in lines for part in json.loads(line)["alerts"]]
    return [part for part in parts if not part["node"]]


def test_each_kind_of_failure_is_notified_once_with_its_reason(servers):
    inbox = servers.folder / "inbox"
    inbox.touch()
    a, b, c = start_cluster(servers, inbox)
    key_option = f"--key-file {servers.folder}/cluster.key"
    for machine in (a, b, c):
        until(lambda machine=machine: len(ask_agent(machine, "/v1/nodes", "nodes")) == 3, 0.5)

    checks = {name: fields | {"every": "10s"} for name, fields in CHECKS.items()}
    (servers.folder / "checks.yaml").write_text(json.dumps({"checks": checks}))
    a.run(f"priomon apply {servers.folder}/checks.yaml {key_option}")

    def all_pass():
        rows = ask_agent(c, "/v1/checks", "checks")
        states = [result["state"] for row in rows for result in row["results"]]
        return states == ["up"] * 3 * len(CHECKS)

    until(all_pass, 0.5)
    b.run(f"priomon heartbeat add backup --every 10s --grace 1s {key_option}")
    servers.fail(blocked_address="10.0.0.3")
    until(lambda: len(read_alerts(inbox)) >= len(REASONS) + 2, 0.5)

    alerts = read_alerts(inbox)
    notified = {
        alert["subject"]["name"]: (alert["state"], alert["severity"], alert["title"])
        for alert in alerts
    }
    assert len(notified) == len(alerts)
    state, severity, title = notified.pop("backup")
    assert (state, severity) == ("firing", "critical") and title.startswith("backup is late")
    partial = f"wiki fails from c: {WIKI_REASON} (works from 2 of 3 machines)"
    assert notified.pop("wiki") == ("firing", "warning", partial)
    for name, reason in REASONS.items():
        # Two votes are a majority, so the third may still be on its way.
        titles = [f"{name} is down: {reason} (seen from {count} of 3 machines)" for count in "23"]
        assert notified.pop(name) in [("firing", "critical", title) for title in titles]
    assert not notified


BLACKBOX_MODULES = {
    "http": {"prober": "http"},
    "text": {"prober": "http", "http": {"fail_if_body_not_matches_regexp": ["basket"]}},
    "tcp": {"prober": "tcp"},
    "tls": {"prober": "tcp", "tcp": {"tls": True}},
    "icmp": {"prober": "icmp"},
    "dns": {"prober": "dns", "dns": {"query_name": "vanished.test", "query_type": "A"}},
    "mx": {"prober": "dns", "dns": {"query_name": "steady.test", "query_type": "MX"}},
}
EXTRA_CHECKS = {
    "ping": {"target": "ping:vanished.test"},
    "cookie": {"target": "http://steady.test/cookie"},
    "endless": {"target": "http://steady.test/endless"},
    "no-mx": {"target": "dns:steady.test?type=MX"},
}
# The module and target of each check that is not a plain request for its URL.
BLACKBOX_PROBES = {
    "text": ("text", "http://text.test/page.html"),
    "refused": ("tcp", "refused.test:8002"),
    "expired-tls": ("tls", "expired.test:443"),
    "ping": ("icmp", "vanished.test"),
    "vanished-dns": ("dns", SERVER_ADDRESS),
    "no-mx": ("mx", SERVER_ADDRESS),
}
# The checks on which the two differ on purpose, and whether each passes in PrioMon.
DIFFERENCES = {
    # blackbox_exporter reads the whole body and times out, although the site works.
    "endless": True,
    # By default it accepts an answer without records, although mail could not be delivered.
    "no-mx": False,
}


def test_results_agree_with_blackbox_exporter(servers):
    if not shutil.which(BLACKBOX):
        pytest.skip(f"needs {BLACKBOX}")
    machine = servers.add_machine("a")
    checks = CHECKS | EXTRA_CHECKS
    # Timeouts are short only for responses that never finish, so a busy machine does no harm.
    modules = BLACKBOX_MODULES | {"brief": {"prober": "http", "timeout": "2s"}}
    (servers.folder / "blackbox.yml").write_text(json.dumps({"modules": modules}))
    options = f"--config.file={servers.folder}/blackbox.yml --web.listen-address=127.0.0.1:9115"
    machine.start(servers.isolated(f"{BLACKBOX} {options} --log.level=error"))
    until(lambda: fetch(machine, "http://127.0.0.1:9115/-/healthy"), 0.2)

    def compare(never_finishing):
        """Return the checks that pass in PrioMon, after comparing them with the exporter's."""

        def passes_in_blackbox(name):
            default_module = "brief" if name in never_finishing else "http"
            module, target = BLACKBOX_PROBES.get(name, (default_module, checks[name]["target"]))
            query = urlencode({"module": module, "target": target})
            lines = fetch(machine, f"http://127.0.0.1:9115/probe?{query}").splitlines()
            assert {"probe_success 0", "probe_success 1"} & set(lines)
            return "probe_success 1" in lines

        timed = {name: fields | {"timeout": "60s"} for name, fields in checks.items()}
        if "hung" in never_finishing:
            timed["hung"]["timeout"] = "2s"
        with ThreadPoolExecutor() as pool:
            theirs = pool.map(passes_in_blackbox, checks)
            results = servers.probe(machine, timed)
        ours = {name: cause is None for name, (cause, _) in results.items()}
        pairs = zip(ours.items(), theirs, strict=True)
        assert {name: passes for (name, passes), other in pairs if passes != other} == DIFFERENCES
        return {name for name, passes in ours.items() if passes}

    assert compare({"endless"}) == checks.keys() - {"no-mx"}
    servers.fail(blocked_address="10.0.0.1")
    assert compare({"endless", "hung"}) == {"steady", "cookie", "endless"}


def test_loopback_and_link_local_are_reached_only_if_the_settings_allow_it(servers):
    """The probes run beside the servers, so every address here belongs to this namespace."""
    machine, access_log = servers.machine, servers.folder / "access.log"
    machine.ip("addr add 169.254.7.7/32 dev lo")
    hosts = ["127.0.0.1", "[::1]", "[::ffff:127.0.0.1]", "0.0.0.0", "other.test", "169.254.7.7"]
    urls = [f"http://{host}/secret" for host in hosts]
    targets = [*urls, *(f"http://steady.test/redirect?to={url}" for url in urls)]
    targets += ["other.test:80", "ping:other.test", "dns://127.0.0.1/steady.test"]
    checks = {target: {"target": target, "timeout": "60s"} for target in targets}
    # These have no certificate, or are spellings of 127.0.0.1 that only some libraries accept.
    odd = ["tls:other.test", "http://2130706433/secret", "http://127.1/secret", "0x7f.1:80"]

    results = servers.probe(machine, checks | {target: {"target": target} for target in odd})
    assert {results[target][0] for target in (*checks, "tls:other.test")} == {"blocked"}
    assert all(cause is not None for cause, _ in results.values())
    assert results[urls[-1]][1] == (
        "169.254.7.7 is not allowed: in this machine's settings file, "
        "check_networks does not include this "
        "link-local address"
    )
    assert "GET /secret" not in access_log.read_text()

    results = servers.probe(machine, checks, ["private", "loopback", "169.254.7.0/24"])
    assert results == {target: [None, ""] for target in checks}
    until(lambda: access_log.read_text().count("GET /secret") == 2 * len(urls))
