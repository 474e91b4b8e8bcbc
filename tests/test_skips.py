"""Tests of the plugin for skipped tests."""

from types import SimpleNamespace

import pytest

from tests.support import skips

TESTS = """
import pytest

@pytest.mark.skipif(True, reason="needs root")
def test_marked(): ...

def test_calls():
    pytest.skip("needs nginx")

@pytest.mark.xfail
def test_known_limit():
    assert False
"""


@pytest.mark.parametrize(
    ("options", "outcomes"), [([], {"skipped": 3}), (["--no-skips"], {"failed": 1, "errors": 2})]
)
def test_every_kind_of_skip_fails_only_with_the_option(pytester, monkeypatch, options, outcomes):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makepyfile(test_a=TESTS, test_b="import pytest; pytest.importorskip('absent')")
    options = ["--continue-on-collection-errors", *options]
    result = pytester.runpytest(*options, plugins=[skips])
    result.assert_outcomes(xfailed=1, **outcomes)
    assert "needs nginx" in result.stdout.str()


@pytest.mark.parametrize(("system", "lines"), [("linux", 0), ("darwin", 1)])
def test_tests_for_linux_are_skipped_elsewhere_in_one_line(pytester, monkeypatch, system, lines):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setattr(skips, "sys", SimpleNamespace(platform=system))
    pytester.makepyfile(
        "import pytest\npytestmark = pytest.mark.linux\ntest_a = test_b = lambda: None"
    )
    result = pytester.runpytest("-o", "markers=linux", plugins=[skips])
    assert result.outlines.count("   2 skipped: needs Linux") == lines
