"""A headless Chromium for the browser tests."""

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

from tests.support.waiting import WAIT_SECONDS, until

OPTIONS = [  # the second group turns off Chromium's own network requests
    *("headless=new", "disable-gpu", "no-first-run", "window-size=1280,900"),
    *("disable-quic", "disable-background-networking", "disable-component-update", "disable-sync"),
    # When updates stop, the page looks for another agent. The demo cluster's peers have made-up
    # addresses, which may belong to real hosts, so the browser may connect only to loopback.
    "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE localhost",
]
NOT_FOUND = "Failed to load resource: the server responded with a status of 404 (Not Found)"
PHONE = {"width": 375, "height": 740, "deviceScaleFactor": 2, "mobile": True}

# Returns the texts whose contrast is below 4.5, the minimum of WCAG level AA.
LOW_CONTRAST_SCRIPT = """
const parse = (colour) => colour.match(/[\\d.]+/g).map(Number);
const light = ([r, g, b]) => [r, g, b].map((c) => c / 255)
  .map((c) => (c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4))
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
  if (!words.currentNode.data.trim() || !element.getClientRects().length) continue;
  if (element.closest("noscript, script, style")) continue;
  if (getComputedStyle(element).fontSize === "0px") continue; // only for screen readers
  const [a, b] = [light(parse(getComputedStyle(element).color)), light(ground(element))];
  const contrast = (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05);
  if (contrast < 4.5) found.push(words.currentNode.data.trim());
}
return found;
"""


class Visitor:
    """A browser that opens the pages at `site` and saves screenshots in `folder`."""

    def __init__(self, driver: webdriver.Chrome, folder: Path) -> None:
        self.driver = driver
        self.site = ""
        self._folder = folder

    def open(self, path: str) -> None:
        self.driver.get(self.site + path)

    def press(self, words: str) -> None:
        """Click the link or button with this text."""
        self.driver.find_element(
            By.XPATH, f"//main//*[(self::a or self::button) and normalize-space()='{words}']"
        ).click()

    def read(self, selector: str) -> str:
        return self.driver.find_element(By.CSS_SELECTOR, selector).text

    def until(self, selector: str, words: str) -> None:
        """Wait until the text of an element begins with `words`."""
        # The page may replace the element at any time.
        wait = WebDriverWait(
            self.driver, WAIT_SECONDS, ignored_exceptions=[StaleElementReferenceException]
        )
        wait.until(
            lambda driver: self.read(selector).startswith(words), f"{selector} never said {words!r}"
        )

    def tab_to(self, words: str) -> None:
        """Press Tab until the element with this text is focused. The focus must stay visible."""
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
        """Send a key to the focused element."""
        webdriver.ActionChains(self.driver).send_keys(key).perform()

    def pictures(self) -> int:
        """Wait until all images have loaded, and return the number of figures."""
        pictures = self.driver.find_elements(By.CSS_SELECTOR, "figure img")
        for picture in pictures:
            WebDriverWait(self.driver, WAIT_SECONDS).until(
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
        """Wait until all text has enough contrast. Colour transitions take a moment."""
        until(lambda: not self.driver.execute_script(LOW_CONTRAST_SCRIPT))

    def keep(self, name: str) -> None:
        """Save a screenshot of the whole page."""
        shot = self.driver.execute_cdp_cmd(
            "Page.captureScreenshot", {"captureBeyondViewport": True}
        )
        (self._folder / f"{name}.png").write_bytes(b64decode(shot["data"]))

    def complaints(self) -> list[str]:
        """Return the messages in the browser's console since the last call."""
        return [entry["message"] for entry in self.driver.get_log("browser")]


@contextmanager
def visiting(screenshots: Path) -> Iterator[Visitor]:
    """Start Chromium, and yield a visitor that saves screenshots in `screenshots`."""
    chromium, driver = shutil.which("chromium"), shutil.which("chromedriver")
    if chromium is None or driver is None:
        pytest.fail("these tests need a browser: apt install chromium chromium-driver")
    options = webdriver.ChromeOptions()
    options.binary_location = chromium
    for option in [*OPTIONS, *(["no-sandbox"] if os.geteuid() == 0 else [])]:
        options.add_argument(f"--{option}")
    options.accept_insecure_certs = True  # the tests use self-signed certificates
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    with webdriver.Chrome(options, Service(driver)) as chrome:
        yield Visitor(chrome, screenshots)
