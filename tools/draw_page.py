"""Draw the pictures of an agent's page, with twenty demo machines, in docs/pictures.

    PYTHONPATH=. python tools/draw_page.py

This needs Chromium. The pictures use the system font.
"""

from __future__ import annotations

import subprocess
import sys
from base64 import b64decode
from collections.abc import Iterator
from contextlib import contextmanager
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory

from PIL import Image
from selenium.webdriver.common.by import By

from priomon_node.network.keys import Key, write_key
from tests.support.browser import Visitor, visiting
from tests.support.page_browser import is_listening, log_in_as_admin
from tests.support.ports import free_port
from tests.support.waiting import until

FOLDER = Path(__file__).parents[1] / "docs/pictures"
WIDTH = 1180
FRONT_PAGE_HEIGHT = 920
MARGIN = 10  # pixels around a part of the page
COLOURS = 200  # a palette makes the file three times smaller


@contextmanager
def demo_cluster(visitor: Visitor, *options: str) -> Iterator[None]:
    """Run the demo cluster with these options, and point the visitor at it."""
    port = free_port()
    arguments = ["-m", "tests.support.demo_cluster", "20", "--http", f"127.0.0.1:{port}", *options]
    agent = subprocess.Popen([sys.executable, *arguments])
    try:
        until(lambda: is_listening("127.0.0.1", port))
        visitor.site = f"http://127.0.0.1:{port}"
        yield
    finally:
        agent.kill()


def save(visitor: Visitor, name: str, top: float, bottom: float) -> None:
    """Save the part of the page between two heights, both of which must be in the window."""
    clip = {"x": 0, "y": top, "width": WIDTH, "height": bottom - top, "scale": 1}
    shot = visitor.driver.execute_cdp_cmd("Page.captureScreenshot", {"clip": clip})
    picture = Image.open(BytesIO(b64decode(shot["data"]))).convert("RGB")
    picture.quantize(COLOURS, Image.Quantize.MAXCOVERAGE).save(FOLDER / name, optimize=True)


def save_element(visitor: Visitor, name: str, selector: str) -> None:
    """Save the part of the page that an element occupies."""
    box = visitor.driver.find_element(By.CSS_SELECTOR, selector).rect
    save(visitor, name, box["y"] - MARGIN, box["y"] + box["height"] + MARGIN)


def draw_front_page(visitor: Visitor) -> None:
    with demo_cluster(visitor, "--checks", "up"):
        visitor.open("/")
        # Wait for the alert about the disk that is filling.
        visitor.until("#notices li:nth-child(2) time", "for 2 min")
        save(visitor, "page.png", 0, FRONT_PAGE_HEIGHT)


def draw_checks_and_health(visitor: Visitor, key_file: Path) -> None:
    key = Key.generate()
    write_key(key_file, key)
    with demo_cluster(visitor, "--checks", "down", "--health", "--key-file", str(key_file)):
        log_in_as_admin(visitor, key)
        visitor.until("#checks td.verdict", "Down")
        save_element(visitor, "checks.png", "#checks")
        visitor.open("/#machine=nas")
        visitor.until("#health button", "Accept")
        save_element(visitor, "health.png", "#one > .cards")


def main() -> None:
    with visiting(FOLDER) as visitor, TemporaryDirectory() as folder:
        visitor.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        size = {"width": WIDTH, "height": FRONT_PAGE_HEIGHT}
        visitor.emulate("light", deviceScaleFactor=2, mobile=False, **size)
        draw_checks_and_health(visitor, Path(folder) / "key")
        draw_front_page(visitor)


if __name__ == "__main__":
    main()
