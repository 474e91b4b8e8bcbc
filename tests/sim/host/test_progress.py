"""Progress bars appear on a terminal, unless the user has asked for quiet."""

import io
import sys

import pytest

from priomon_core.config import SECOND
from priomon_sim.host.progress import RunCounts, compile_progress, run_progress, sweep_progress


@pytest.mark.parametrize(("is_terminal", "quiet"), [(True, False), (True, True), (False, False)])
def test_bars_say_how_far_the_work_is(scenario, monkeypatch, is_terminal, quiet):
    screen = io.StringIO()
    screen.isatty = lambda: is_terminal
    monkeypatch.setattr(sys, "stderr", screen)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "120")
    with run_progress(scenario(), quiet) as show:
        show(4 * SECOND)
    with sweep_progress("grid", quiet) as show:
        show(RunCounts(total=2000, done=5, failed=1))
    for text in ("creating 8 nodes", "small (seed 1)", "4 of 6 s", "grid (1 failed)", "5 of 2,000"):
        assert (text in screen.getvalue()) == (is_terminal and not quiet), text


@pytest.mark.parametrize(("quiet", "shown"), [(False, [2, 4]), (True, [])])
def test_compiling_without_a_terminal_prints_a_line_now_and_then(monkeypatch, capsys, quiet, shown):
    done = 0
    monkeypatch.setattr("priomon_sim.host.progress.monotonic", lambda: 10 * done)
    with compile_progress(quiet) as show:
        for done in range(6):
            show(done, 5)
    lines = capsys.readouterr().err.splitlines()
    assert lines == [f"compiling the simulator: {count} of 5 modules" for count in shown]
