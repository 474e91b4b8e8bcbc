"""Tests the player in a real browser, without a server."""

from __future__ import annotations

from pathlib import Path

import pytest
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.wait import WebDriverWait

import priomon_sim as sim
from priomon_results.recording import write_player
from priomon_sim.experiments.run_all import record_replay
from priomon_sim.scenario.document import load
from tests.support.browser import PHONE, Visitor
from tests.support.recordings import unpack
from tests.support.waiting import WAIT_SECONDS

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
# Stops the frame clock once the player has passed 0.5 s, until `holdsClock` is cleared. The player
# would otherwise reach the next chapter less than two seconds later.
HOLD_CLOCK_SCRIPT = """{
  window.holdsClock = true;
  const requestFrame = requestAnimationFrame;
  let clock = 0;
  window.requestAnimationFrame = (draw) => requestFrame((now) => {
    if (!(holdsClock && window.player?.time > 0.5)) clock = now;
    draw(clock);
  });
}"""


@pytest.fixture(scope="module")
def recording(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    path = tmp_path_factory.mktemp("scenario") / "bad-day.yaml"
    path.write_text(SCENARIO)
    return record_replay(load(path), lambda now: None)


@pytest.fixture
def page(visitor: Visitor, recording: bytes, tmp_path: Path) -> Visitor:
    write_player(recording, "bad-day", tmp_path / "play.html")
    visitor.site = f"file://{tmp_path}/"
    return visitor


def open_page(page: Visitor, motion: str = "no-preference", colours: str = "light") -> None:
    features = [
        {"name": "prefers-reduced-motion", "value": motion},
        {"name": "prefers-color-scheme", "value": colours},
    ]
    page.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})
    page.open("play.html")
    WebDriverWait(page.driver, WAIT_SECONDS).until(
        lambda driver: driver.execute_script("return !!window.player")
    )


def test_player_autoplays_and_responds_to_the_keyboard(page: Visitor) -> None:
    page.driver.execute_cdp_cmd(
        "Page.addScriptToEvaluateOnNewDocument", {"source": HOLD_CLOCK_SCRIPT}
    )
    open_page(page)
    time = "return player.time"
    WebDriverWait(page.driver, WAIT_SECONDS).until(lambda driver: driver.execute_script(time) > 0.5)
    page.strike(" ")
    assert page.driver.execute_script("return player.isPlaying") is False
    page.driver.execute_script("holdsClock = false")
    before = page.driver.execute_script(time)
    page.strike(Keys.ARROW_RIGHT)
    assert page.driver.execute_script(time) == pytest.approx(before + 0.4)
    page.strike(Keys.ARROW_DOWN)
    assert page.read("h1") == "A network partition cuts off 5 machines."
    page.keep("play-cut")
    assert page.complaints() == []


def test_player_progress_matches_the_recording(page: Visitor, recording: bytes) -> None:
    document, columns = unpack(recording)
    open_page(page, "reduce")
    page.driver.execute_script("player.play(false); player.seek(9.5)")
    scene = page.driver.execute_script(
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
    assert page.read("#progress").startswith(f"{len(knowing) + 1} of 20 machines have the")


def test_player_can_follow_one_node(page: Visitor) -> None:
    open_page(page, "reduce")
    page.driver.execute_script("player.follow(3)")
    nodes = "return [...new Set(player.story.scenes.map(({ node }) => node))]"
    assert page.driver.execute_script(nodes) == [3]
    page.driver.execute_script("player.follow(-1)")
    assert len(page.driver.execute_script(nodes)) > 1
    assert page.complaints() == []


def test_followed_node_keeps_its_crash(page: Visitor, recording: bytes) -> None:
    [crash] = [fault for fault in unpack(recording)[0]["faults"] if fault["kind"] == "crash"]
    open_page(page, "reduce")
    page.driver.execute_script(f"player.follow({crash['nodes'][0]})")
    assert page.read("#chapters li:last-child").endswith(" down")


def test_crashed_node_changes_once_it_is_declared_dead(page: Visitor) -> None:
    open_page(page, "reduce")
    script = """document.getElementById("view").value = "dead";
      return [25.1, 25.2, 39.9].map((time) => {
        player.seek(time);
        for (let frame = 0; frame < 50; frame++) player.frame(1000 * (100 * time + frame));
        return player.stage.nodeLayer.toDataURL();
      });"""
    first, unnoticed, noticed = page.driver.execute_script(script)
    assert first == unnoticed != noticed


def test_list_of_events_follows_the_playback(page: Visitor) -> None:
    open_page(page, "reduce")
    script = """const list = document.getElementById("chapters");
      list.style.maxHeight = "3rem";
      player.seek(39.9);
      const [box, item] = [list, list.querySelector(".now")].map((e) => e.getBoundingClientRect());
      return box.top <= item.top + 1 && item.bottom <= box.bottom + 1;"""
    assert page.driver.execute_script(script)


def test_delivery_time_stops_when_all_have_the_update(page: Visitor) -> None:
    open_page(page, "reduce")
    script = """player.follow(3);
      const [scene] = player.story.scenes.slice(1);
      player.story.scenes = [scene];
      return [scene.until + 1, 39.9].map((time) => {
        player.seek(time);
        return document.getElementById("progress").textContent;
      });"""
    early, late = page.driver.execute_script(script)
    assert early == late and early.startswith("All 20 machines have the update after ")


def test_space_pauses_after_a_click_on_an_event(page: Visitor) -> None:
    open_page(page, "reduce")
    page.click("#chapters li:nth-child(2) button")
    page.strike(" ")
    assert page.driver.execute_script("return player.isPlaying") is False


@pytest.mark.parametrize("colours", ["light", "dark"])
def test_player_starts_paused_and_legible_with_reduced_motion(page: Visitor, colours: str) -> None:
    open_page(page, "reduce", colours)
    assert page.driver.execute_script("return [player.isPlaying, player.time > 0]") == [
        False,
        True,
    ]
    page.until_legible()
    page.keep(f"play-{colours}")


def test_player_fits_a_phone(page: Visitor) -> None:
    page.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", PHONE)
    open_page(page, "reduce")
    assert page.driver.execute_script("return document.documentElement.scrollWidth <= innerWidth")
    page.keep("play-phone")


def test_player_colours_the_groups_and_uses_their_own_priorities(
    page: Visitor, tmp_path: Path
) -> None:
    groups = {"db": {"count": 2}, "kiosks": {"count": 2, "metrics": {"cpu": "low"}}}
    scenario = sim.load(duration=5, groups=groups)
    write_player(record_replay(scenario, lambda now: None), "fleet", tmp_path / "play.html")
    open_page(page, "reduce")
    script = """document.getElementById("view").value = "groups";
      player.frame(0);
      const legend = document.getElementById("groups");
      const bands = player.recording.groups.map(({ nodes }) => {
        player.chart.select(nodes[0], nodes[1], 0);
        return !!document.querySelector("#chart rect.band");
      });
      return [legend.hidden, legend.textContent, bands];"""
    assert page.driver.execute_script(script) == [False, "dbkiosks", [True, False]]
