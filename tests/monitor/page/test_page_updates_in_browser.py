"""The page's reaction to changing data, stale links and lost connections, in a real browser."""

import pytest
from selenium.webdriver import ActionChains
from selenium.webdriver.common.by import By

from priomon_node.network.keys import Key, write_key
from tests.support.page_browser import is_listening, log_in_as_admin, log_in_as_reader
from tests.support.ports import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.browser

# Makes the page poll for complete updates, and records its requests in `requests`. A test can
# replace responses: `window.edits` maps a part of a URL to a function that changes the JSON.
INTERCEPT_SCRIPT = """{
  window.EventSource = class {
    constructor() { setTimeout(() => this.onerror()); }
    addEventListener() {}
    close() {}
  };
  window.edits = {};
  window.requests = [];
  const originalFetch = fetch;
  window.fetch = async (url, options) => {
    requests.push({ url, body: JSON.parse(options?.body ?? null) });
    const response = await originalFetch(url, options);
    const edit = Object.entries(edits).find(([part]) => url.includes(part))?.[1];
    if (!edit) return response;
    const json = await response.json();
    edit(json);
    return Response.json(json);
  };
}"""
# Advances the page's monotonic clock by a minute, so that every periodic refresh is due.
SKIP_AHEAD_SCRIPT = """
const now = performance.now.bind(performance);
performance.now = () => now() + 60000;
"""


def run_before_page(visitor, source):
    visitor.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": source})


def edit_responses(visitor, url_part, code):
    """Run JavaScript on the variable `json` of each later response from a URL."""
    visitor.driver.execute_script(f"edits[arguments[0]] = (json) => {{ {code} }}", url_part)


def requests_to(visitor, path):
    requests = visitor.driver.execute_script("return requests")
    return [request for request in requests if path in request["url"]]


def wait_for_refresh(visitor, path):
    """Wait until the page has requested `path` twice more, and so has drawn one response."""
    for _ in range(2):
        count = len(requests_to(visitor, path))
        visitor.driver.execute_script(SKIP_AHEAD_SCRIPT)
        until(lambda count=count: len(requests_to(visitor, path)) > count)


def find(visitor, selector):
    return visitor.driver.find_element(By.CSS_SELECTOR, selector)


def focused(visitor):
    return visitor.driver.switch_to.active_element


@pytest.fixture
def key(tmp_path):
    """Return a cluster key, which is also in the file `key`."""
    key = Key.generate()
    write_key(tmp_path / "key", key)
    return key


@pytest.fixture
def demo(visitor, start, key, tmp_path):
    """Start a demo cluster of six machines for `visitor`, and return its process."""
    port = free_port()
    process = start(
        *("-m", "tests.support.demo_cluster", "6", "--http", f"127.0.0.1:{port}"),
        *("--key-file", str(tmp_path / "key"), "--checks", "up"),
    )
    visitor.site = f"http://127.0.0.1:{port}"
    run_before_page(visitor, INTERCEPT_SCRIPT)
    until(lambda: is_listening("127.0.0.1", port))
    log_in_as_reader(visitor, key)
    visitor.driver.get("about:blank")
    return process


def test_values_stay_under_their_headings_when_metrics_change(visitor, demo):
    visitor.open("/#machine=web-1")
    visitor.until("#metrics", "CPU")
    edit_responses(
        visitor,
        "?once",
        """json.metrics.unshift({ name: "blog", unit: "failing", bound: 1, listed: true });
        for (const node of json.nodes) node.values.unshift([1, 0, 2]);""",
    )
    visitor.until("#metrics", "Blog\nfailing")
    visitor.click("#back")
    until(lambda: "failing" in visitor.read("#machines tbody"))


def test_value_has_the_colour_of_its_worst_alert(visitor, demo):
    visitor.open("/")
    visitor.until("#notices", "web-3 is down.")
    edit_responses(
        visitor,
        "?once",
        """json.notices = ["bad", "warn"].map((severity) => (
          { node: "web-1", metric: "storage", severity, text: "Full.", since_seconds: 1 }));""",
    )
    visitor.until("#notices", "Full.")
    until(lambda: visitor.driver.find_elements(By.CSS_SELECTOR, ".meter[data-tone=bad]"))
    visitor.press("Full.")
    until(lambda: "storage" in visitor.read(".card[data-tone=bad]").lower())


def test_nothing_unknown_or_stale_is_green(visitor, demo):
    def show(change):
        """Make the cluster healthy, apart from one change."""
        healthy = """json.notices = [];
            json.is_catching_up = false;
            for (const n of json.nodes) Object.assign(n, { state: "alive", severity: "fine" });
            const web = json.nodes.find(({ name }) => name === "web-1");"""
        edit_responses(visitor, "?once", healthy + change)

    def tones(selector):
        elements = f'[...document.querySelectorAll("{selector}")]'
        return set(visitor.evaluate(f"return {elements}.map((each) => each.dataset.tone)"))

    visitor.open("/")
    show("")
    until(lambda: tones(".summary") == {"fine"})

    show("json.is_catching_up = true;")
    visitor.until("#lead", "gateway is still looking for problems.")
    assert tones(".summary") == {"gone"}

    show("json.checks[0].state = 'unknown'; web.state = 'suspect';")
    visitor.until("#lead", "1 check unknown")
    assert tones(".summary") == tones("tr:has([href='#machine=web-1']) [data-tone]") == {"gone"}

    show("""Object.assign(web, { state: "dead", severity: "gone" });
        json.notices = [
          { rule: "cut-off", node: "gateway", severity: "bad", text: "Cut off.", since_seconds: 1 },
        ];""")
    visitor.until("tr:has([href='#machine=web-1']) small", "Unreachable")
    assert visitor.read("nav .badge") == "4/6"
    visitor.open("/#page=checks")
    visitor.until("#cut-off", "gateway cannot reach most of the cluster.")

    runs = "[{ result: 'succeeded', started: 1, ended: 2, duration_seconds: 1, exit_code: null }]"
    edit_responses(
        visitor, "recent-runs", f"json.jobs = [{{ name: 'late', due: 9, runs: {runs} }}]"
    )
    show("Object.assign(json.checks[0], { name: 'late', kind: 'heartbeat', state: 'down' });")
    visitor.open("/#page=jobs")
    until(lambda: tones("#jobs tr:first-child .strip i:last-child") == {"bad"})


def test_pointing_at_a_value_shows_its_error_bound(visitor, demo):
    visitor.open("/#find=gateway")
    visitor.until("#found", "1 found")
    cell = find(visitor, "#machines td.meter")

    def point_at_value():
        ActionChains(visitor.driver).move_to_element(cell).perform()
        return visitor.evaluate("return document.querySelector('td:hover')?.title ?? ''")

    # The pointer misses if a new notice moves the table at that moment.
    until(lambda: point_at_value().startswith("between "))


def test_sizes_are_rounded_up_to_the_next_prefix(visitor, demo):
    visitor.open("/")
    script = """const { formatBytes } = await import("./static/lib/format.js");
        return arguments[0].map((bytes) => formatBytes(bytes));"""
    assert visitor.driver.execute_script(script, [0, 999_400, 999_600]) == ["0 B", "999 kB", "1 MB"]


def test_charts_keep_their_span_if_the_browsers_clock_is_slow(visitor, demo):
    run_before_page(visitor, "{ const now = Date.now; Date.now = () => now() - 7200e3; }")
    visitor.open("/#machine=web-1")
    until(lambda: visitor.driver.find_elements(By.CSS_SELECTOR, ".chart canvas"))
    wait_for_refresh(visitor, "v1/history/")
    urls = [request["url"] for request in requests_to(visitor, "v1/history/")]
    assert all("seconds=3600&" in url for url in urls)


def test_links_with_unknown_names_or_invalid_options(visitor, demo):
    for kind in ("machine", "check"):
        visitor.open(f"/#{kind}=gone")
        visitor.until("#lead", f"There is no such {kind}.")
        assert visitor.read("#headline") == "gone"
    visitor.click("#back")
    visitor.until("#headline", "Checks")
    visitor.open("/#page=constructor")
    until(lambda: "machines" in visitor.read("#headline"))
    visitor.open("/#page=history&date=2026-13-45&days=-1")
    visitor.until("[aria-pressed=true]", "Week")
    visitor.until("#events", "All events")

    visitor.open("/#machine=web-1&span=soon")
    visitor.until("[aria-pressed=true]", "Hour")
    visitor.open("/#sort=__proto__&find=web")
    visitor.until("#found", "4 found")


def test_tab_title_and_icon_show_a_lost_connection(visitor, demo):
    visitor.open("/")
    visitor.until("#notices", "web-3 is down.")
    edit_responses(visitor, "?once", "json.notices = [];")
    visitor.until_gone("#notices")
    fine_icon = find(visitor, "#icon").get_attribute("href")
    demo.kill()
    visitor.until("#connection", "This machine is not responding")
    assert visitor.driver.title == "No connection · PrioMon"
    assert find(visitor, "#icon").get_attribute("href") != fine_icon


def test_page_connects_although_every_health_check_is_slow(visitor, demo):
    run_before_page(
        visitor,
        """const quickFetch = fetch;
        window.fetch = async (url, options) => {
          if (url.includes("healthz")) await new Promise((resolve) => setTimeout(resolve, 800));
          return quickFetch(url, options);
        };""",
    )
    visitor.open("/")
    visitor.until("#notices", "web-3 is down.")


def test_demo_cluster_says_why_it_cannot_ask_a_machine(visitor, demo):
    visitor.open("/#machine=web-1")
    until(lambda: "web-1 is a demo machine" in visitor.read("main"))


def test_page_does_not_reload_while_a_proxy_responds_with_502(visitor, demo):
    run_before_page(
        visitor,
        """window.attempts = 0;
        window.fetch = async () => (attempts++, new Response("", { status: 502 }));""",
    )
    visitor.driver.execute_cdp_cmd("Network.enable", {})
    visitor.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["*/format.js"]})
    visitor.open("/")
    until(lambda: visitor.driver.execute_script("return attempts") >= 2)  # a reload resets it


def test_read_only_commands_follow_the_check_and_report_a_failed_copy(visitor, demo):
    visitor.open("/#check=blog")
    visitor.press("Pause")
    visitor.until("dialog code", "priomon check pause blog")
    visitor.click("dialog [aria-label=Close]")
    edit_responses(visitor, "?once", "for (const check of json.checks) check.paused = true;")
    visitor.press("Resume")
    visitor.until("dialog code", "priomon check resume blog")
    visitor.driver.execute_script("document.execCommand = () => false")
    visitor.click("dialog .command button")
    visitor.until("dialog .command button", "Could not copy")


def test_refreshes_keep_the_focus_and_typed_text(visitor, demo, key):
    log_in_as_admin(visitor, key)
    visitor.until("#notices", "web-3 is down.")
    assert find(visitor, "#notices button").accessible_name == "Silence: web-3 is down."
    visitor.click("#notices button")
    find(visitor, "[name=reason]").send_keys("unfinished")
    wait_for_refresh(visitor, "v1/silences")
    assert focused(visitor).get_property("value") == "unfinished"
    visitor.open("/#page=history")

    events = "[{ unix_seconds: 1, nodes: ['web-1'], text: 'was edited' }]"
    edit_responses(visitor, "v1/happened", f"json.events = {events};")
    wait_for_refresh(visitor, "v1/happened")
    until(lambda: "was edited" in visitor.read("#events"))
    visitor.driver.execute_script("document.querySelector('#events a').focus()")
    wait_for_refresh(visitor, "v1/happened")
    assert focused(visitor) == find(visitor, "#events a")

    # The demo agent is on loopback and refuses to invite, so the response is replaced.
    edit_responses(visitor, "v1/invitations", "json.invitation = { line: 'priomon join' };")
    visitor.open("/#")
    visitor.click("[aria-label='Add a machine']")
    visitor.press("Create invitation")
    visitor.until("dialog code", "priomon join --service --inspect")
    assert focused(visitor).text == "Create another"
