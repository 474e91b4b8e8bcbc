"""The table of what each release can do."""

import pytest

from priomon_core import __version__
from priomon_core.state.identity import Address
from priomon_node.cluster import releases
from priomon_node.cluster.machines import Machine


@pytest.mark.parametrize(
    ("version", "release", "lacks"),
    [
        (1, None, True),
        (1, "0.3.9", True),
        (1, "0.4.0", False),
        (1, "0.30.0", False),
        (1, "1.0rc1", False),
        (1, "nightly", False),
        (0, None, False),
    ],
)
def test_machine_lacks_a_capability_only_if_it_has_been_heard_from(version, release, lacks):
    machine = Machine("a", 1, Address("127.0.0.1", 1), release=release, version=version)
    assert machine.lacks(releases.EPISODES) == lacks


def test_this_release_has_every_capability():
    table = [each for each in vars(releases).values() if isinstance(each, releases.Capability)]
    assert {each.is_in(__version__) for each in table} == {True}
