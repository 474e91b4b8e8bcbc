"""Draw docs/pictures/play.png and play.webp: the replay page, as a still and as an animation.

    PYTHONPATH=. python tools/draw_play.py

This simulates scenarios/partition.yaml and needs Chromium. The pictures in the repository were made
with Inter as the system font.
"""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Iterator
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from PIL import Image

from priomon_results.recording import write_player
from priomon_sim.experiments.run_all import record_replay
from priomon_sim.scenario.document import load
from tests.support.browser import Visitor, visiting
from tests.support.waiting import until

PICTURES = Path(__file__).parents[1] / "docs/pictures"
SCENARIO = Path(__file__).parents[1] / "scenarios" / "partition.yaml"
SIZE = {"width": 1280, "height": 720}
COLOURS = 200
FRAMES_PER_SECOND = 7
CLIP = {"x": 0, "y": 0, "width": 915, "height": 610, "scale": 0.7}
# The first chapter of each kind is shown, for this many seconds.
SCENES = {"update": 6.5, "cut": 6.5, "healing": 7.0}
SEEK_SCRIPT = (
    "player.play(false); player.seek(player.story.chapters.find(({ kind }) => kind === "
    "arguments[0]).from + arguments[1])"
)


def screenshot(visitor: Visitor, **options: Any) -> Image.Image:
    data = visitor.driver.execute_cdp_cmd("Page.captureScreenshot", options)["data"]
    return Image.open(BytesIO(b64decode(data))).convert("RGB")


def frames(visitor: Visitor) -> Iterator[Image.Image]:
    """Yield the frames of the scenes, advancing the page's clock manually."""
    visitor.driver.execute_script(
        "window.requestAnimationFrame = () => 0; window.clock = player.lastFrameMs;"
    )
    for kind, seconds in SCENES.items():
        visitor.driver.execute_script(f"{SEEK_SCRIPT}; player.play(true)", kind, 0.1)
        for _ in range(round(seconds * FRAMES_PER_SECOND)):
            visitor.driver.execute_script(
                "player.frame(clock += arguments[0])", 1000 / FRAMES_PER_SECOND
            )
            yield screenshot(visitor, clip=CLIP)


def main() -> None:
    with TemporaryDirectory() as folder, visiting(PICTURES) as visitor:
        write_player(
            record_replay(load(SCENARIO), lambda now: None), "partition", Path(folder) / "play.html"
        )
        visitor.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        visitor.emulate("light", deviceScaleFactor=2, mobile=False, **SIZE)
        visitor.site = f"file://{folder}/"
        visitor.open("play.html")
        until(lambda: visitor.driver.execute_script("return !!window.player"))
        visitor.driver.execute_script(SEEK_SCRIPT, "cut", 2.2)
        until(
            lambda: visitor.driver.execute_script(
                "return player.stage.layoutKey !== '' && player.stage.isAtRest"
            )
        )
        screenshot(visitor).quantize(COLOURS, Image.Quantize.MAXCOVERAGE).save(
            PICTURES / "play.png", optimize=True
        )
        visitor.emulate("light", deviceScaleFactor=1, mobile=False, **SIZE)
        visitor.driver.execute_script("player.stage.resize()")
        first, *others = frames(visitor)
        first.save(
            PICTURES / "play.webp",
            save_all=True,
            append_images=others,
            duration=1000 // FRAMES_PER_SECOND,
            loop=0,
            quality=45,
            method=4,
        )


if __name__ == "__main__":
    main()
