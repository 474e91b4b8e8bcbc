"""When an agent ends the notification records of releases before 0.4.0."""

from unittest.mock import Mock

import pytest

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.freshness import Standing
from priomon_core.alerting.incidents import CLUSTER
from priomon_core.alerting.ledger import Ledger
from priomon_core.config import SECOND
from priomon_core.shared.kinds import IncidentStore
from priomon_core.shared.store import Writer
from priomon_monitor.alerts.compat import upgrade


@pytest.mark.parametrize(
    ("standing", "has_older_machine", "counts"),
    [
        (Standing.CURRENT, False, [1, 1, 2]),
        (Standing.CURRENT, True, [0, 0, 0]),
        (Standing.ISOLATED, False, [0, 0, 0]),
    ],
)
def test_records_are_checked_after_each_change_once_all_machines_are_upgraded(
    monkeypatch, standing, has_older_machine, counts
):
    monkeypatch.setattr(upgrade, "expire_records", expire := Mock())
    evaluator = Mock(machines={"a": Mock(lacks=lambda capability: has_older_machine)})
    evaluator.freshness.standing.return_value = standing
    converter = upgrade.Upgrade(Mock(), evaluator, Mock())
    for changes, count in zip((1, 1, 2), counts, strict=True):
        evaluator.ledger.store.changes = changes
        converter.poll()
        assert expire.call_count == count


@pytest.mark.parametrize(
    ("record", "is_newer", "is_still_seen", "stays_open"),
    [
        ("over 1", True, False, False),
        ("over 1", True, True, True),
        ("over 1", False, False, True),
        ("firing 1 critical 5", True, False, True),
    ],
)
def test_episode_that_was_resolved_during_a_downgrade_does_not_come_back(
    record, is_newer, is_still_seen, stays_open
):
    writer = Writer(lambda: 1, lambda *_: None)
    writer.set_wall_clock(1_800_000_000 * SECOND, 0)
    ledger, key = Ledger(IncidentStore(writer)), "memory_full db"
    writes = [
        lambda now: ledger.put_episodes({key: Episode(1, "critical", 5)}, now),
        lambda now: ledger.store.put({f"{CLUSTER}told {key}": record}, now, None),
    ]
    for seconds, write in enumerate(writes if is_newer else reversed(writes)):
        write(seconds * SECOND)
    agent = Mock(now_ns=lambda: 60 * SECOND, unix_time=lambda: 1_800_000_060)
    evaluator = Mock(ledger=ledger, alerts={key: Mock()} if is_still_seen else {})
    upgrade.Upgrade(agent, evaluator, Mock()).end_resolved_episodes()
    assert (key in ledger.firing) == stays_open
