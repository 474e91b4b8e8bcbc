"""The user's matplotlib settings neither change a chart nor are changed by it."""

import os
import subprocess
import sys

import matplotlib
import pytest

from priomon_results.plots.formulas import typeset_formula
from tests.support import bare

SETTINGS = {
    "text.usetex": True,
    "savefig.bbox": "tight",
    "figure.facecolor": "black",
    "font.weight": "bold",
    "mathtext.fontset": "cm",
}
PROGRAM = """
from priomon_results.plots.formulas import typeset_formula
assert typeset_formula("$x$", 12)
import matplotlib
print(matplotlib.get_backend())
"""


@pytest.mark.parametrize("name", ["lag.png", "lag.svg"])
def test_settings_do_not_change_a_chart(tmp_path, name):
    figure = bare.run(nodes=2, duration=2, quiet=True).plot("lag", title=r"Lag at $\alpha$")
    figure.save(tmp_path / name)
    expected = (tmp_path / name).read_bytes()
    typeset_formula.cache_clear()
    with matplotlib.rc_context(SETTINGS):
        figure.save(tmp_path / name)
        assert matplotlib.rcParams["text.usetex"]
    assert (tmp_path / name).read_bytes() == expected


@pytest.mark.verify
@pytest.mark.parametrize(("backend", "is_kept"), [("svg", True), ("not-installed", False)])
def test_backend_is_ignored_only_if_it_is_missing(backend, is_kept):
    environment = os.environ | {"MPLBACKEND": backend}
    printed = subprocess.check_output([sys.executable, "-c", PROGRAM], env=environment, text=True)
    assert (printed.strip() == backend) == is_kept
