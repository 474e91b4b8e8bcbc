"""Finds accessibility problems with axe-core, which `make node-tools` installs."""

from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[2] / ".venv/node/node_modules/axe-core/axe.min.js"
RUN_SCRIPT = """
const { violations } = await axe.run({ resultTypes: ["violations"], preload: false });
return violations
  .filter(({ impact }) => impact === "serious" || impact === "critical")
  .flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`));
"""


def find_violations(visitor):
    """Return the serious and critical findings of axe-core on the current page."""
    if not SCRIPT.exists():
        pytest.fail("this test needs axe-core: make node-tools")
    if not visitor.evaluate("return 'axe' in window"):
        visitor.driver.execute_script(SCRIPT.read_text("utf-8"))
    return visitor.driver.execute_script(RUN_SCRIPT)
