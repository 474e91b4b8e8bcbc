"""Measure the web page in Chromium: its layout, its accessibility and its speed.

    python -m benchmarks.page layout
    python -m benchmarks.page accessibility
    python -m benchmarks.page speed [CHECKOUT]

`speed` compares this page with that of another checkout that has its own `.venv`, such as one of
release 0.3.0. The two take turns, so that the load of the machine affects both alike.
`accessibility` needs `make node-tools`.
"""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from priomon_results.stats.quantiles import median
from tests.support.axe import find_violations
from tests.support.browser import Visitor, visiting
from tests.support.page_browser import LAPTOP, LARGE_PHONE, VIEWS, is_listening, open_view
from tests.support.ports import free_port
from tests.support.waiting import until

ROOT = Path(__file__).parents[1]
DEVICES = {"1366x768": LAPTOP, "390x844": LARGE_PHONE}
ALERTS = 8
ROUNDS = 5
UPDATES = 8  # in each round

# Runs the demo cluster of any release since 0.3.0, with 100 checks of which ten change each second.
LARGE_CLUSTER = """
import time
from tests.support import demo_cluster
from tests.support.sample_status import sample_check

def add_checks(self, with_failure):
    rows = [sample_check(f"site-{n}", f"https://site-{n}.example/") for n in range(100)]
    self._program.checks.rows = lambda: [
        row | {"response_seconds": 0.05 + (int(time.time()) + n) // 10 % 50 / 1000}
        for n, row in enumerate(rows)
    ]

demo_cluster.DemoCluster.add_checks = add_checks
demo_cluster.main()
"""
# Counts the updates, and notes the time of the first frame that has a machine's row.
WATCH_SCRIPT = """
window.updates = 0;
window.EventSource = class extends EventSource {
  constructor(url) {
    super(url);
    this.addEventListener("news", () => updates++);
  }
};
new MutationObserver((_, observer) => {
  if (!document.querySelector("#machines tbody tr")) return;
  observer.disconnect();
  requestAnimationFrame(() => setTimeout(() => (window.firstView = performance.now())));
}).observe(document, { childList: true, subtree: true });
"""
# Replaces the notices with alerts that have no common cause, which take the most room.
ALERTS_SCRIPT = """
const { clusterStore } = await import("./static/lib/cluster.js");
const notices = Array.from({ length: arguments[0] }, (_, n) => ({
  id: `${n}`, node: "nas", rule: "disk_full", severity: "bad", startedAt: 0,
  text: `/srv/backups/volume-${n} on nas is 97% full, and has been growing for days. 12 GB free.`,
}));
clusterStore.set({ ...clusterStore.value, notices });
await new Promise(requestAnimationFrame);
const { top, bottom } = document.querySelector("#machines tbody tr").getBoundingClientRect();
return [top, bottom];
"""


@contextmanager
def demo_cluster(checkout: Path, *arguments: str) -> Iterator[tuple[str, psutil.Process]]:
    """Run Python in a checkout, and yield the URL of the page that it serves and its process."""
    port = free_port()
    command = [str(checkout / ".venv/bin/python"), *arguments, "--http", f"127.0.0.1:{port}"]
    with subprocess.Popen(command, cwd=checkout, stderr=subprocess.DEVNULL) as agent:
        try:
            until(lambda: is_listening("127.0.0.1", port))
            yield f"http://127.0.0.1:{port}", psutil.Process(agent.pid)
        finally:
            agent.kill()


def measure_layout(visitor: Visitor) -> None:
    """Print where the first machine's row is, below eight alerts."""
    for name, device in DEVICES.items():
        visitor.emulate("light", **device)
        open_view(visitor, "overview")
        top, bottom = visitor.driver.execute_script(ALERTS_SCRIPT, ALERTS)
        print(f"{name}: the first machine's row is at {top:.0f} to {bottom:.0f} px")


def measure_accessibility(visitor: Visitor) -> None:
    """Print the serious and critical findings of axe-core on each view."""
    for view in VIEWS:
        open_view(visitor, view)
        findings = []
        for colours in ("light", "dark"):
            for device in DEVICES.values():
                visitor.emulate(colours, **device)
                findings += find_violations(visitor)
        print(f"{view}: {len(findings)} findings", *findings, sep="\n  ")


def main_thread_seconds(visitor: Visitor) -> float:
    """Return the processor time of the page's main thread: scripts, styles, layout and painting."""
    metrics = visitor.driver.execute_cdp_cmd("Performance.getMetrics", {})["metrics"]
    return float(next(each["value"] for each in metrics if each["name"] == "ThreadTime"))


def visit(visitor: Visitor, site: str, agent: psutil.Process) -> dict[str, float]:
    """Load a page with an empty cache, watch some updates, and return the costs in ms."""
    driver = visitor.driver
    driver.execute_cdp_cmd("Network.clearBrowserCache", {})
    agent.resume()
    time.sleep(2)  # the agent catches up
    driver.get(site)
    driver.execute_cdp_cmd("Performance.enable", {"timeDomain": "threadTicks"})
    costs = {"time to first view": until(lambda: visitor.evaluate("return window.firstView"))}

    def snapshot() -> tuple[int, float, float]:
        updates = visitor.evaluate("return updates")
        return updates, main_thread_seconds(visitor), sum(agent.cpu_times()[:2])

    time.sleep(2)
    before = snapshot()
    time.sleep(UPDATES)
    updates, page, served = (end - start for start, end in zip(before, snapshot(), strict=True))
    costs["page's processor time per update"] = 1000 * page / updates
    costs["agent's processor time per update"] = 1000 * served / updates
    driver.get("about:blank")
    agent.suspend()
    return costs


def measure_speed(visitor: Visitor, checkouts: list[Path]) -> None:
    """Print the median costs with 1,000 machines that all change every second, and 100 checks."""
    visitor.emulate("light", **LAPTOP)
    visitor.driver.execute_cdp_cmd(
        "Page.addScriptToEvaluateOnNewDocument", {"source": WATCH_SCRIPT}
    )
    arguments = ("-c", LARGE_CLUSTER, "1000", "--restless", "--checks", "up")
    with ExitStack() as stack:
        agents = [stack.enter_context(demo_cluster(each, *arguments)) for each in checkouts]
        for _, process in agents:
            process.suspend()
        rounds = [[visit(visitor, *agent) for agent in agents] for _ in range(ROUNDS)]
    for name in rounds[0][0]:
        ours, *others = (
            median([costs[name] for costs in each]) for each in zip(*rounds, strict=True)
        )
        comparisons = [f"against {other:.1f} ms, a ratio of {ours / other:.2f}" for other in others]
        print(f"{name}: {ours:.1f} ms", *comparisons)


def main(what: str, *checkouts: str) -> None:
    """Run one of the three measurements."""
    with TemporaryDirectory() as folder, visiting(Path(folder)) as visitor:
        if what == "speed":
            measure_speed(visitor, [ROOT, *map(Path, checkouts)])
            return
        measure = {"layout": measure_layout, "accessibility": measure_accessibility}[what]
        arguments = ("-m", "tests.support.demo_cluster", "6", "--show", "trouble")
        with demo_cluster(ROOT, *arguments) as (visitor.site, _):
            measure(visitor)


if __name__ == "__main__":
    main(*sys.argv[1:])
