"""The page that plays a run, in a real browser and without a server."""

from __future__ import annotations

from pathlib import Path

import pytest
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.wait import WebDriverWait

from priomon_results.recording import unpack, write_player
from priomon_sim.runner.experiment import record_replay
from priomon_sim.scenario.document import load
from tests.until import PATIENCE
from tests.visitor import PHONE, Visitor

pytestmark = pytest.mark.browser

SCENARIO = """
nodes: 20
duration: 40 s
detection: {detector: swim}
faults:
  - {kind: partition, at: 8 s, lasts: 8 s, nodes: 5}
  - {kind: crash, at: 25 s, nodes: 1}
workload: {kind: synthetic}
"""


@pytest.fixture(scope="module")
def recording(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    path = tmp_path_factory.mktemp("scenario") / "bad-day.yaml"
    path.write_text(SCENARIO)
    return record_replay(load(path), lambda now: None)


@pytest.fixture
def guest(visitor: Visitor, recording: bytes, tmp_path: Path) -> Visitor:
    write_player(recording, "bad-day", tmp_path / "play.html")
    visitor.site = f"file://{tmp_path}/"
    return visitor


def open_page(guest: Visitor, motion: str = "no-preference", colours: str = "light") -> None:
    features = [
        {"name": "prefers-reduced-motion", "value": motion},
        {"name": "prefers-color-scheme", "value": colours},
    ]
    guest.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})
    guest.open("play.html")
    WebDriverWait(guest.driver, PATIENCE).until(
        lambda driver: driver.execute_script("return !!window.player")
    )


def test_it_plays_by_itself_and_obeys_the_keyboard(guest: Visitor) -> None:
    open_page(guest)
    time = "return player.time"
    WebDriverWait(guest.driver, PATIENCE).until(lambda driver: driver.execute_script(time) > 0.5)
    guest.strike(" ")
    assert guest.driver.execute_script("return player.isPlaying") is False
    before = guest.driver.execute_script(time)
    guest.strike(Keys.ARROW_RIGHT)
    assert guest.driver.execute_script(time) == pytest.approx(before + 0.4)
    guest.strike(Keys.ARROW_DOWN)
    assert guest.read("h1") == "A cable is cut. 5 machines are on their own."
    guest.keep("play-cut")
    assert guest.complaints() == []


def test_it_counts_who_knows_what_the_recording_says(guest: Visitor, recording: bytes) -> None:
    document, columns = unpack(recording)
    open_page(guest, "reduce")
    guest.driver.execute_script("player.play(false); player.go(9.5)")
    scene = guest.driver.execute_script(
        "return {node: player.scene.node, version: player.scene.version, at: player.scene.at}"
    )
    start = 0
    for track in document["tracks"]:
        times, observers, _, versions = columns["learned"][:, start : start + track["learned"]]
        start += track["learned"]
        if track["node"] == scene["node"]:
            knowing = {
                *observers[
                    (versions >= scene["version"]) & (times * document["tick"] <= 9.5)
                ].tolist()
            }
    assert guest.read("#progress").startswith(f"{len(knowing) + 1} of 20 machines know")


def test_one_node_can_be_followed(guest: Visitor) -> None:
    open_page(guest, "reduce")
    guest.driver.execute_script("player.follow(3)")
    nodes = "return [...new Set(player.story.scenes.map(({ node }) => node))]"
    assert guest.driver.execute_script(nodes) == [3]
    guest.driver.execute_script("player.follow(-1)")
    assert len(guest.driver.execute_script(nodes)) > 1
    assert guest.complaints() == []


@pytest.mark.parametrize("colours", ["light", "dark"])
def test_who_wants_no_motion_begins_with_a_picture_that_is_easy_to_read(
    guest: Visitor, colours: str
) -> None:
    open_page(guest, "reduce", colours)
    assert guest.driver.execute_script("return [player.isPlaying, player.time > 0]") == [
        False,
        True,
    ]
    guest.until_legible()
    guest.keep(f"play-{colours}")


def test_it_fits_a_phone(guest: Visitor) -> None:
    guest.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", PHONE)
    open_page(guest, "reduce")
    assert guest.driver.execute_script("return document.documentElement.scrollWidth <= innerWidth")
    guest.keep("play-phone")
