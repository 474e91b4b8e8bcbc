"""Fills in the orchestrator's form at /start."""

from selenium.webdriver.common.by import By
from selenium.webdriver.support.select import Select


def fill_in(visitor, settings):
    """Enter each setting in its own field, or else under "More settings"."""
    for path, value in settings.items():
        fields = visitor.driver.find_elements(By.NAME, f"set.{path}")
        if not fields:
            if not visitor.evaluate("return document.getElementById('more').open"):
                visitor.click("#more summary")
            visitor.driver.find_element(By.ID, "set").send_keys(f"{path}={value}\n")
        elif fields[0].tag_name == "select":
            Select(fields[0]).select_by_visible_text(value)
        else:
            fields[0].clear()
            fields[0].send_keys(value)
