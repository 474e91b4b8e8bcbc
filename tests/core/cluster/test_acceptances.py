"""Accepted problems and required items, which are entries of the configuration store."""

import pytest

from priomon_core.cluster.acceptances import accept, is_accepted, list_acceptances, revoke
from priomon_core.cluster.requirements import (
    Requirement,
    add_requirement,
    list_requirements,
    remove_requirements,
)
from priomon_core.shared.health import HealthItem, State
from tests.support.lone_node import lone_stores

WORN = HealthItem("disk", "sda", State.WARNING, "is worn", damage=2, causes=("wear", "heat"))
UNREADABLE = WORN._replace(state=State.UNKNOWN)


@pytest.mark.parametrize(
    ("accepted", "current", "applies"),
    [
        (WORN, WORN, True),
        (WORN, WORN._replace(damage=1, causes=("wear",)), True),
        (WORN, WORN._replace(damage=3), False),
        (WORN, WORN._replace(state=State.FAILING, damage=0), False),
        (WORN, WORN._replace(causes=("sectors",)), False),
        (WORN, WORN._replace(name="sdb"), False),
        (WORN._replace(causes=()), WORN, True),  # older releases recorded no causes
        (WORN, UNREADABLE, False),
        (UNREADABLE, UNREADABLE, True),
    ],
)
def test_acceptance_applies_until_the_item_may_be_worse(accepted, current, applies):
    config = lone_stores().config
    accept(config, "nas", accepted, 0)
    assert is_accepted(config, "nas", current, 0) is applies
    assert not is_accepted(config, "nas-2", current, 0)


def test_acceptances_are_listed_by_machine_and_can_be_revoked():
    config = lone_stores().config
    config.put({"accepted nas\tdisk\tsdb": "[1]"}, 0, None)
    for machine in ("nas-2", "nas"):
        accept(config, machine, WORN, 0)
    assert list_acceptances(config, 0) == [("nas", WORN), ("nas-2", WORN)]
    revoke(config, list_acceptances(config, 0, "nas"), 0)
    assert list_acceptances(config, 0) == [("nas-2", WORN)]


def test_requirements_are_listed_until_they_are_removed():
    config = lone_stores().config
    config.put({"required nas\tunit": "[]"}, 0, None)
    database, proxy = Requirement("db", "unit", "postgres"), Requirement("web", "container", "a b")
    for requirement in (proxy, database):
        add_requirement(config, requirement, 0)
    assert list_requirements(config, 0) == [database, proxy]
    remove_requirements(config, [database], 0)
    assert list_requirements(config, 0) == [proxy]


@pytest.mark.parametrize(
    ("item", "is_clear"),
    [
        (WORN._replace(state=State.OK), True),
        (WORN._replace(is_limited=True, preexisting=True), False),
        (UNREADABLE._replace(is_limited=True, preexisting=True), True),
        (UNREADABLE._replace(is_limited=True), False),
        (UNREADABLE._replace(preexisting=True), False),
    ],
)
def test_unknown_item_is_clear_only_if_its_details_were_never_readable(item, is_clear):
    assert item.is_clear is is_clear
