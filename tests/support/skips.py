"""A pytest plugin for skipped tests: the marker `linux`, a short summary, and `--no-skips`.

With that option, a green run means that every test ran.
"""

import sys
from collections import Counter

import pytest


def pytest_addoption(parser):
    parser.addoption(
        "--no-skips",
        action="store_true",
        help="Fail a test instead of skipping it, for example if it lacks root or a program.",
    )


def pytest_runtest_setup(item):
    if item.get_closest_marker("linux"):
        require_linux()


def require_linux():
    """Skip the running test on other systems."""
    if sys.platform != "linux":
        pytest.skip("needs Linux")


def pytest_terminal_summary(terminalreporter):
    skipped = terminalreporter.stats.get("skipped", [])
    reasons = Counter(report.longrepr[2].removeprefix("Skipped: ") for report in skipped)
    for reason, count in reasons.most_common():
        terminalreporter.write_line(f"{count:4} skipped: {reason}")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item):
    return fail_if_skipped((yield), item.config)


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    return fail_if_skipped((yield), collector.config)


def fail_if_skipped(report, config):
    # pytest also reports an expected failure as skipped, although the test ran.
    if config.getoption("no_skips") and report.skipped and not hasattr(report, "wasxfail"):
        _, _, reason = report.longrepr
        report.outcome, report.longrepr = "failed", f"{reason} (not allowed with --no-skips)"
    return report
