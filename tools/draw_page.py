"""Draw docs/pictures/page.png: an agent's page with twenty demo machines.

    PYTHONPATH=. python tools/draw_page.py

This needs Chromium. The picture uses the system font.
"""

from __future__ import annotations

import subprocess
import sys
from base64 import b64decode
from io import BytesIO
from pathlib import Path

from PIL import Image

from tests.support.browser import visiting
from tests.support.page_browser import is_listening
from tests.support.ports import free_port
from tests.support.waiting import until

PICTURE = Path(__file__).parents[1] / "docs/pictures/page.png"
SIZE = {"width": 1080, "height": 740}
COLOURS = 200  # a palette makes the file three times smaller


def main() -> None:
    port = free_port()
    agent = subprocess.Popen(
        [sys.executable, "-m", "tests.support.demo_cluster", "20", "--http", f"127.0.0.1:{port}"]
    )
    try:
        until(lambda: is_listening("127.0.0.1", port))
        with visiting(PICTURE.parent) as visitor:
            visitor.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
            visitor.emulate("light", deviceScaleFactor=2, mobile=False, **SIZE)
            visitor.site = f"http://127.0.0.1:{port}"
            visitor.open("/")
            # Wait for the alert about the disk that is filling.
            visitor.until("#notices li:nth-child(2) time", "for 2 min")
            shot = visitor.driver.execute_cdp_cmd("Page.captureScreenshot", {})
    finally:
        agent.kill()
    picture = Image.open(BytesIO(b64decode(shot["data"]))).convert("RGB")
    picture.quantize(COLOURS, Image.Quantize.MAXCOVERAGE).save(PICTURE, optimize=True)


if __name__ == "__main__":
    main()
