"""The record of past incidents: what it keeps, and how it reaches other agents and releases."""

import asyncio
import json
import sqlite3
from types import SimpleNamespace

import pytest

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.ledger import Ledger
from priomon_core.cluster.renames import Rename, record_rename
from priomon_core.config import SECOND
from priomon_monitor.history.archive import Archive
from priomon_monitor.history.blocks import EXACT, Span
from priomon_monitor.history.incidents import IncidentLog, encode_episode
from priomon_monitor.history.service import History
from priomon_monitor.history.transfer import decode_earlier_incidents, decode_span, encode_span

NOW = 300 * 5_000_000
DISK = "disk_full:filesystem:/my%20films nas"
SHOP = "check_down:check:shop"


def opened(ago, phase=1):
    return Episode(
        phase, "critical", NOW - ago, is_due=True, reason="condition", problem="it is broken"
    )


def ended(ago, seconds, phase=2):
    return opened(ago, phase)._replace(ended=NOW - ago + seconds, reason="recovered")


class Site:
    """An agent's ledger, with a history in `folder`."""

    def __init__(self, agent, folder):
        self.ledger = Ledger(agent.node.stores.incidents)
        log = SimpleNamespace(info=self._ignore, warning=self._ignore, listeners=[])
        self.history = History(folder, 10, log, lambda: NOW * SECOND)
        self.history.start(agent)
        self.log = IncidentLog(self.ledger, self.history, self.ledger.episode)

    def _ignore(self, *_, **__):
        pass

    async def record(self, incident, episode):
        self.ledger.put_episodes({incident: episode}, 0)
        await self.log.save()

    async def periods(self, since=1000, until=0, about=None):
        """Return each incident's start and end, with all times in seconds before `NOW`."""
        result = await self.log.query(NOW - since, NOW - until, about)
        return [
            (NOW - each["started"], each["ended"] and NOW - each["ended"])
            for each in result["incidents"]
        ]


@pytest.fixture
def site(still_agent, tmp_path):
    site = Site(still_agent(), tmp_path)
    yield site
    asyncio.run(site.history.close())


def test_incidents_follow_a_renamed_check(still_agent, tmp_path):
    async def scenario():
        site = Site(agent := still_agent(), tmp_path)
        await site.record(SHOP, ended(900, 100))
        record_rename(agent.node.stores.config, Rename("check:shop", "check:till", NOW - 500), 0)
        found = [await site.periods(about=name) for name in ("shop", "till")]
        await site.history.close()
        assert found == [[], [(900, 800)]]

    asyncio.run(scenario())


def test_each_occurrence_of_an_incident_has_its_own_row(site):
    async def scenario():
        for episode in (opened(900), ended(900, 100), ended(500, 50, 4), opened(30, 5)):
            await site.record(DISK, episode)
        assert await site.periods() == [(30, None), (500, 450), (900, 800)]
        assert (await site.log.query(NOW - 850, NOW - 840))["incidents"] == [
            {
                "id": DISK,
                "rule": "disk_full",
                "node": "nas",
                "subject": {"kind": "filesystem", "name": "/my films"},
                "severity": "critical",
                "title": "it is broken",
                "started": NOW - 900,
                "ended": NOW - 800,
                "is_recovering": False,
                "periods": [(NOW - 900, NOW - 800)],
                "reason": "recovered",
                "cause": None,
                "in_maintenance": False,
            }
        ]
        assert await site.periods(700, 600) == []
        timeline = await site.history.events(NOW - 1000, NOW + 1)
        assert [event["kind"] for event in timeline["events"]] == ["started"]

    asyncio.run(scenario())


def test_incidents_are_selected_by_machine_or_check(site):
    async def scenario():
        await site.record(DISK, ended(900, 100))
        await site.record(SHOP, opened(60))
        assert await site.periods(about="nas") == [(900, 800)]
        assert await site.periods(about="shop") == [(60, None)]

    asyncio.run(scenario())


def test_failing_disk_is_an_error_and_loses_no_incident(site, monkeypatch):
    def fail(*_):
        raise sqlite3.OperationalError("disk I/O error")

    async def scenario():
        with monkeypatch.context() as patch:
            patch.setattr(Archive, "transaction", fail)
            await site.record(SHOP, ended(900, 100))
            with pytest.raises(OSError, match="disk I/O error"):
                await site.periods()
        assert await site.periods() == [(900, 800)]

    asyncio.run(scenario())


def test_backfill_carries_incidents_without_duplicates_and_hides_them_from_older_releases(site):
    rows = [encode_episode(SHOP, ended(200, 101)), encode_episode(DISK, ended(250, 10))]
    response = json.loads(json.dumps(encode_span(Span(NOW - 300, [], rows), NOW)))
    assert response["events"] == []

    async def scenario():
        await site.record(SHOP, ended(200, 100))  # the peer saw the end a second later
        await site.history.add([], decode_span(response, EXACT, NOW, NOW).events)
        assert await site.periods() == [(200, 99), (250, 240)]

    asyncio.run(scenario())


@pytest.mark.parametrize(
    ("key", "fields", "context"),
    [
        (SHOP, {"cause": "down my nas"}, ("down my nas", False)),
        (SHOP, {"is_due": False}, (None, True)),
        (SHOP, {"is_due": False, "is_own_view": True}, (None, False)),
        ("cut-off nas", {"is_due": False}, (None, False)),
    ],
)
def test_incident_keeps_its_cause_and_whether_it_was_planned(site, key, fields, context):
    async def scenario():
        for episode in (opened(500), ended(500, 100)):
            await site.record(key, episode._replace(**fields))
            (incident,) = (await site.log.query(0, NOW))["incidents"]
            assert (incident["cause"], incident["in_maintenance"]) == context

    asyncio.run(scenario())


@pytest.mark.parametrize(
    ("successor", "periods"),
    [
        (opened(300), [(300, None), (900, 300)]),  # from the other side of a partition
        (opened(895), [(895, None)]),  # the same episode, opened by two agents at once
        (opened(300, phase=3), [(300, None)]),  # its writer has the row with the true end
    ],
)
def test_open_episode_that_a_rival_replaces_is_kept(site, successor, periods):
    async def scenario():
        await site.record(SHOP, opened(900))
        await site.record(SHOP, successor)
        return await site.periods()

    assert asyncio.run(scenario()) == periods


def test_peer_gets_an_incident_that_ended_before_its_gap_but_was_recorded_later(site):
    async def scenario():
        await site.record(SHOP, ended(2000, 100))
        return await site.history.export_span(EXACT, NOW, "nas", incidents_before=NOW - 300)

    rows = decode_earlier_incidents(json.loads(json.dumps(asyncio.run(scenario()))), NOW - 300)
    assert rows == [encode_episode(SHOP, ended(2000, 100))]
