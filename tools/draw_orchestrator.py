"""Draw docs/pictures/orchestrator.png: the orchestrator's live page during a run of ten agents.

    PYTHONPATH=. python tools/draw_orchestrator.py

This needs Chromium. The published picture uses the font Inter (Debian: fonts-inter).
"""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.browser import visiting
from tests.support.orchestrator_process import orchestrate
from tests.support.waiting import until

ROOT = Path(__file__).parents[1]
PICTURES = ROOT / "docs/pictures"
SCENARIO = ROOT / "scenarios/live-alarms.yaml"
# Late in the run, low priority has enough changes, and an alarm has reached every node.
IS_READY_SCRIPT = """
const labels = [...document.querySelectorAll("#tree span")];
return document.getElementById("bar").value > 0.92 && labels.every((label) => label.textContent);
"""


def main() -> None:
    with (
        TemporaryDirectory() as folder,
        visiting(PICTURES) as visitor,
        orchestrate(Path(folder), str(SCENARIO)) as process,
    ):
        visitor.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        visitor.emulate("light", width=1280, height=1140, deviceScaleFactor=1.5, mobile=False)
        process.log_in(visitor)
        until(lambda: "all peers knew" in visitor.read("#stops"))
        until(lambda: visitor.evaluate(IS_READY_SCRIPT))
        visitor.driver.save_screenshot(PICTURES / "orchestrator.png")
        process.terminate()  # this also stops the agents
        process.wait()


if __name__ == "__main__":
    main()
