"""Draw the pictures of an agent's page, with the demo cluster, in docs/pictures.

    PYTHONPATH=. python tools/draw_page.py

This needs Chromium. The published pictures use the font Inter (Debian: fonts-inter).
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory

from PIL import Image, ImageOps

from priomon_node.network.keys import Key, write_key
from tests.support.browser import Visitor, visiting
from tests.support.page_browser import LARGE_PHONE, is_listening, log_in_as_admin, open_view
from tests.support.ports import free_port
from tests.support.waiting import until

FOLDER = Path(__file__).parents[1] / "docs/pictures"
DESKTOP = {"width": 1280, "deviceScaleFactor": 1.5, "mobile": False}
MARGIN = 16  # pixels below a view, and around a phone
PHONE_BACKGROUND = "#dde3ec"
# Returns whether the agent has caught up, and has stored the demo's history.
IS_READY_SCRIPT = """
const get = async (path) => (await fetch(path)).json();
const [live, history] = [await get("v1/live?once"), await get("v1/incidents")];
return !live.is_catching_up && history.oldest_unix_seconds < live.unix_seconds - 3600;
"""


@contextmanager
def demo_cluster(visitor: Visitor, state: str) -> Iterator[None]:
    """Run a demo cluster of six machines, and log the visitor in to it."""
    port, key = free_port(), Key.generate()
    with TemporaryDirectory() as folder:
        write_key(Path(folder, "key"), key)
        options = ["--http", f"127.0.0.1:{port}", "--key-file", f"{folder}/key", "--show", state]
        options += ["--advertise", "10.0.0.1:7946"]  # beside the demo machines
        agent = subprocess.Popen(
            [sys.executable, "-m", "tests.support.demo_cluster", "6", *options]
        )
        try:
            until(lambda: is_listening("127.0.0.1", port))
            visitor.site = f"http://127.0.0.1:{port}"
            log_in_as_admin(visitor, key)
            until(lambda: visitor.evaluate(IS_READY_SCRIPT))
            yield
        finally:
            agent.kill()
            agent.wait()


def screenshot(visitor: Visitor) -> Image.Image:
    return Image.open(BytesIO(visitor.driver.get_screenshot_as_png())).convert("RGB")


def save(picture: Image.Image, name: str) -> None:
    """Save a picture with a palette, which makes the file three times smaller."""
    picture.quantize(256, Image.Quantize.MAXCOVERAGE, kmeans=1).save(FOLDER / name, optimize=True)


def draw_view(visitor: Visitor, view: str, colours: str, last: str, name: str) -> None:
    """Save a view from its top down to the element that the selector `last` finds."""
    visitor.emulate(colours, height=1600, **DESKTOP)
    open_view(visitor, view)
    if view == "overview":
        visitor.read("tbody tr:last-child .trend svg")
    bottom = visitor.evaluate(
        f"return document.querySelector('{last}').getBoundingClientRect().bottom"
    )
    picture = screenshot(visitor)
    scale = picture.width / DESKTOP["width"]
    save(picture.crop((0, 0, picture.width, round((bottom + MARGIN - 2) * scale))), name)


def draw_phones(visitor: Visitor) -> None:
    """Save three views side by side."""
    screens = []
    for view, colours in (("overview", "light"), ("checks", "dark"), ("jobs", "light")):
        visitor.emulate(colours, **LARGE_PHONE | {"deviceScaleFactor": 1.5})
        open_view(visitor, view)
        screens.append(ImageOps.expand(screenshot(visitor), MARGIN, PHONE_BACKGROUND))
    width, height = screens[0].size
    sheet = Image.new("RGB", (width * len(screens), height))
    for number, screen in enumerate(screens):
        sheet.paste(screen, (number * width, 0))
    save(sheet, "phone.png")


def main() -> None:
    with visiting(FOLDER) as visitor:
        visitor.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        with demo_cluster(visitor, "healthy"):
            draw_view(visitor, "overview", "light", ".cards", "page.png")
            draw_phones(visitor)
        with demo_cluster(visitor, "trouble"):
            draw_view(visitor, "checks", "light", "#checks", "checks.png")
            draw_view(visitor, "machine", "dark", "#metrics", "health.png")
            draw_view(visitor, "history", "light", "#incidents", "history.png")
            draw_view(visitor, "overview", "light", ".machines", "problems.png")


if __name__ == "__main__":
    main()
