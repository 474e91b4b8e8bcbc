"""A headless Chromium for the browser tests."""

from __future__ import annotations

import json
import os
import shutil
import time
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, TypeVar

import pytest
from selenium import webdriver
from selenium.common.exceptions import (
    ElementClickInterceptedException,
    ElementNotInteractableException,
    NoSuchElementException,
    StaleElementReferenceException,
    WebDriverException,
)
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.wait import WebDriverWait

from tests.support.waiting import POLL_SECONDS, WAIT_SECONDS, until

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

# The driver first finds an element's position and then clicks there, so the click misses if the
# layout shifts in between. This script cancels such a click. `pendingClick` is set until one hits.
GUARD_CLICK_SCRIPT = """
const [element] = arguments;
element.scrollIntoView({ block: "nearest" }); // unlike the driver, this avoids the fixed bars
window.pendingClick?.abort();
window.pendingClick = new AbortController();
const guard = (event) => {
  if (!element.contains(event.target)) {
    event.preventDefault();
    event.stopImmediatePropagation();
  } else if (event.type === "click") {
    pendingClick.abort();
    window.pendingClick = null;
  }
};
for (const type of ["mousedown", "click"]) {
  addEventListener(type, guard, { capture: true, signal: pendingClick.signal });
}
"""
# Describes the focused element in one step, because the page may replace it at any time.
FOCUS_SCRIPT = """
const element = document.activeElement;
if (element === document.body) return null;
const { outlineStyle } = getComputedStyle(element);
return { text: element.innerText.trim(), outline: outlineStyle, html: element.outerHTML };
"""
NEXT_FRAME_SCRIPT = "requestAnimationFrame(() => requestAnimationFrame(arguments[0]));"

# The errors for an element that the page has not drawn yet, or has just replaced or moved.
REDRAW_ERRORS = (
    ElementClickInterceptedException,
    ElementNotInteractableException,
    NoSuchElementException,
    StaleElementReferenceException,
)
# ChromeDriver has no error class for a command that a navigation interrupts.
ABORTED_MESSAGE = "aborted by navigation"
NAVIGATION_MESSAGES = (ABORTED_MESSAGE, "does not belong to the document")

Result = TypeVar("Result")


def retry_while_page_changes(action: Callable[[], Result]) -> Result:
    """Return the result of `action`, and repeat it if a redraw or a navigation makes it fail."""
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        try:
            return action()
        except WebDriverException as error:
            is_navigating = any(message in str(error) for message in NAVIGATION_MESSAGES)
            is_temporary = is_navigating or isinstance(error, REDRAW_ERRORS)
            if not is_temporary or time.monotonic() > deadline:
                raise
        time.sleep(POLL_SECONDS)


class Visitor:
    """A browser that opens the pages at `site` and saves screenshots in `folder`.

    Methods that look for an element wait until it exists. A click returns before the page has
    reacted to it, so wait for the result instead of asserting it.
    """

    def __init__(self, driver: webdriver.Chrome, folder: Path) -> None:
        self.driver = driver
        self.site = ""
        self._folder = folder

    def open(self, path: str) -> None:
        self.driver.get(self.site + path)

    def click(self, selector: str, by: str = By.CSS_SELECTOR) -> None:
        """Click an element with the mouse, exactly once."""

        def send_click() -> None:
            element = self.driver.find_element(by, selector)
            self.driver.execute_script(GUARD_CLICK_SCRIPT, element)
            try:
                element.click()
            except WebDriverException as error:
                if ABORTED_MESSAGE not in str(error):  # otherwise the click has loaded another page
                    raise

        def try_click() -> bool:
            retry_while_page_changes(send_click)
            return self.evaluate("return !window.pendingClick")

        until(try_click)

    def press(self, words: str) -> None:
        """Click the link or button with this text, in the dialog if one is open."""
        scope = "(//dialog[@open] | //main[not(//dialog[@open])])"
        self.click(
            f"{scope}//*[(self::a or self::button) and normalize-space()='{words}']", By.XPATH
        )

    def evaluate(self, script: str) -> Any:
        """Return the result of a script that has no side effects, even during a navigation."""
        return retry_while_page_changes(lambda: self.driver.execute_script(script))

    def read(self, selector: str) -> str:
        """Return the visible text of an element."""
        return retry_while_page_changes(
            lambda: self.driver.find_element(By.CSS_SELECTOR, selector).text
        )

    def until(self, selector: str, words: str) -> None:
        """Wait until the text of an element begins with `words`."""
        WebDriverWait(self.driver, WAIT_SECONDS).until(
            lambda driver: self.read(selector).startswith(words), f"{selector} never said {words!r}"
        )

    def until_gone(self, selector: str) -> None:
        """Wait until no element matches `selector`."""
        until(lambda: not self.driver.find_elements(By.CSS_SELECTOR, selector))

    def until_focused(self, selector: str) -> None:
        """Wait until an element that matches `selector` has the focus."""
        script = f"return document.activeElement?.matches({json.dumps(selector)})"
        until(lambda: self.evaluate(script))

    def tab_to(self, words: str) -> None:
        """Press Tab until the element with this text is focused. The focus must stay visible."""
        for _ in range(60):
            self.strike(Keys.TAB)
            focused = self.evaluate(FOCUS_SCRIPT)
            if focused is None:
                continue  # from the last element to the first
            assert focused["outline"] != "none", focused["html"]
            if focused["text"] == words:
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
            # Charts keep their previous width until the next frame has been drawn.
            self.driver.execute_async_script(NEXT_FRAME_SCRIPT)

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
        chrome.set_script_timeout(WAIT_SECONDS)
        yield Visitor(chrome, screenshots)
