"""Somebody with a browser: a real Chromium that tests drive, and what they look at."""

from __future__ import annotations

import os
import shutil
from base64 import b64decode
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.wait import WebDriverWait

from tests.until import PATIENCE, until

OPTIONS = [  # what speaks to the network by itself is turned off
    *("headless=new", "disable-gpu", "no-first-run", "window-size=1280,900"),
    *("disable-quic", "disable-background-networking", "disable-component-update", "disable-sync"),
]
NOT_FOUND = "Failed to load resource: the server responded with a status of 404 (Not Found)"
PHONE = {"width": 375, "height": 740, "deviceScaleFactor": 2, "mobile": True}

# Text that is harder to read than WCAG's AA allows: contrast below 4.5.
FAINT = """
const parse = (colour) => colour.match(/[\\d.]+/g).map(Number);
const light = ([r, g, b]) => [r, g, b].map((c) => c / 255).map((c) => (c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4))
  .reduce((sum, c, i) => sum + c * [0.2126, 0.7152, 0.0722][i], 0);
const ground = (element) => {
  for (let at = element; at; at = at.parentElement) {
    const colour = parse(getComputedStyle(at).backgroundColor);
    if (colour[3] !== 0) return colour;
  }
  return [255, 255, 255];
};
const words = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
const found = [];
while (words.nextNode()) {
  const element = words.currentNode.parentElement;
  if (!words.currentNode.data.trim() || !element.getClientRects().length || element.closest("noscript, script, style")) continue;
  if (getComputedStyle(element).fontSize === "0px") continue; // for those who listen
  const [a, b] = [light(parse(getComputedStyle(element).color)), light(ground(element))];
  if ((Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05) < 4.5) found.push(words.currentNode.data.trim());
}
return found;
"""


class Visitor:
    """Somebody with a browser at the pages of `site`; `folder` gets what they saw."""

    def __init__(self, driver: webdriver.Chrome, folder: Path) -> None:
        self.driver = driver
        self.site = ""
        self._folder = folder

    def open(self, path: str) -> None:
        self.driver.get(self.site + path)

    def press(self, words: str) -> None:
        """Press the link or the button that bears these words."""
        self.driver.find_element(
            By.XPATH, f"//main//*[(self::a or self::button) and normalize-space()='{words}']"
        ).click()

    def read(self, selector: str) -> str:
        return self.driver.find_element(By.CSS_SELECTOR, selector).text

    def until(self, selector: str, words: str) -> None:
        """Wait until an element says something that begins with `words`."""
        # The page may just change.
        wait = WebDriverWait(
            self.driver, PATIENCE, ignored_exceptions=[StaleElementReferenceException]
        )
        wait.until(
            lambda driver: self.read(selector).startswith(words), f"{selector} never said {words!r}"
        )

    def tab_to(self, words: str) -> None:
        """Go to the element that bears these words by the Tab key alone; whatever has the focus on
        the way shows that.
        """
        for _ in range(60):
            self.strike(Keys.TAB)
            focused = self.driver.switch_to.active_element
            if focused.tag_name == "body":
                continue  # from the last element to the first
            assert focused.value_of_css_property("outline-style") != "none", focused.get_attribute(
                "outerHTML"
            )
            if focused.text == words:
                return
        raise AssertionError(f"no press of Tab leads to {words!r}")

    def strike(self, key: str) -> None:
        """Strike a key, which goes to whatever has the focus."""
        webdriver.ActionChains(self.driver).send_keys(key).perform()

    def pictures(self) -> int:
        """How many pictures there are. Fails for one that does not show."""
        pictures = self.driver.find_elements(By.CSS_SELECTOR, "figure img")
        for picture in pictures:
            WebDriverWait(self.driver, PATIENCE).until(
                lambda _, picture=picture: int(picture.get_property("naturalWidth")) > 0
            )
        return len(pictures) + len(
            self.driver.find_elements(By.CSS_SELECTOR, "figure svg[role=img]")
        )

    def emulate(self, colours: str, **device: Any) -> None:
        self.driver.execute_cdp_cmd(
            "Emulation.setEmulatedMedia",
            {"features": [{"name": "prefers-color-scheme", "value": colours}]},
        )
        if device:
            self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", device)

    def until_legible(self) -> None:
        """Wait until no text is too faint: colours take a moment to change."""
        until(lambda: not self.driver.execute_script(FAINT))

    def keep(self, name: str) -> None:
        """Keep a picture of the page."""
        shot = self.driver.execute_cdp_cmd(
            "Page.captureScreenshot", {"captureBeyondViewport": True}
        )
        (self._folder / f"{name}.png").write_bytes(b64decode(shot["data"]))

    def complaints(self) -> list[str]:
        """What the browser's console has said since it was asked last."""
        return [entry["message"] for entry in self.driver.get_log("browser")]


@contextmanager
def visiting(screenshots: Path) -> Iterator[Visitor]:
    """A visitor whose pictures go to this folder."""
    chromium, driver = shutil.which("chromium"), shutil.which("chromedriver")
    if chromium is None or driver is None:
        pytest.fail("these tests need a browser: apt install chromium chromium-driver")
    options = webdriver.ChromeOptions()
    options.binary_location = chromium
    for option in [*OPTIONS, *(["no-sandbox"] if os.geteuid() == 0 else [])]:
        options.add_argument(f"--{option}")
    options.accept_insecure_certs = True  # those of tests sign themselves
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    with webdriver.Chrome(options, Service(driver)) as chrome:
        yield Visitor(chrome, screenshots)
