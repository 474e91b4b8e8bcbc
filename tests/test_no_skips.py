"""Tests of the option `--no-skips`."""

import pytest

from tests.support import no_skips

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
    options = ["-rs", "--continue-on-collection-errors", *options]
    result = pytester.runpytest(*options, plugins=[no_skips])
    result.assert_outcomes(xfailed=1, **outcomes)
    assert "needs nginx" in result.stdout.str()
