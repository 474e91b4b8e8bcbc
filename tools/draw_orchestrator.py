"""Draw docs/pictures/orchestrator.png: the orchestrator's live page during a run of ten agents.

    PYTHONPATH=. python tools/draw_orchestrator.py

This needs Chromium. The picture uses the system font.
"""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lab.conftest import orchestrate
from tests.support.browser import visiting

ROOT = Path(__file__).parents[1]
PICTURES = ROOT / "docs/pictures"
SCENARIO = ROOT / "scenarios/live10.yaml"


def main() -> None:
    with (
        TemporaryDirectory() as folder,
        visiting(PICTURES) as visitor,
        orchestrate(Path(folder), str(SCENARIO)) as process,
    ):
        visitor.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        visitor.emulate("light", width=1100, height=1090, deviceScaleFactor=1, mobile=False)
        visitor.site = f"http://127.0.0.1:{process.port}"
        visitor.open("/")
        visitor.until("#remaining", "20")
        visitor.driver.save_screenshot(PICTURES / "orchestrator.png")
        process.terminate()  # this also stops the agents
        process.wait()


if __name__ == "__main__":
    main()
