"""What the outbox of a single node sends to a channel: news, summaries and reminders."""

from unittest.mock import Mock

import pytest

from priomon_core.alerting.delivery import Outbox, Reminders
from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.freshness import Freshness
from priomon_core.alerting.ledger import Ledger
from priomon_core.alerting.receipts import Kind, Receipt
from priomon_core.config import SECOND
from priomon_core.shared.entry import Entry
from tests.support.core_cluster import CoreCluster
from tests.support.watched_fleet import WatchedFleet, shops

A, B = "memory_full a", "memory_full b"
MINUTELY = Reminders(60 * SECOND)


class Channel:
    """A channel that works, on a node that has caught up after its start."""

    def __init__(self):
        self.node = CoreCluster(1).members["n0"].node
        self.ledger = Ledger(self.node.stores.incidents)
        self.freshness = Freshness(self.node, started=0)
        self.now = 0
        self.silenced = set()
        self.reminders = None
        self.outbox = Outbox(self.node, self.ledger, self.freshness, "mail")
        self.run(20)

    def record(self, incident, phase):
        episode = Episode(phase, "warning", is_due=True, problem="it is full")
        self.ledger.put_episodes({incident: episode}, self.now)

    def run(self, seconds):
        """Advance the time, and return the messages by second, as {incident: kind}."""
        messages = {}
        for second in range(1, seconds + 1):
            self.now += SECOND
            if items := self.outbox.poll(self._may_send, self.reminders, self.now):
                messages[second] = {item.incident: item.kind for item in items}
                self.outbox.delivered(items, self.reminders, self.now)
        return messages

    def _may_send(self, item):
        return item.incident not in self.silenced


@pytest.fixture
def channel():
    return Channel()


def test_news_goes_first_and_missed_incidents_follow_as_one_summary(channel):
    for incident, phase in [(A, 2), (B, 2), ("down c", 1)]:
        channel.record(incident, phase)
    assert not channel.outbox.is_idle(channel.now)
    assert channel.run(9) == {2: {"down c": Kind.FIRING}, 4: {A: Kind.MISSED, B: Kind.MISSED}}
    assert channel.outbox.receipt("down c") == Receipt(1, "warning")
    assert channel.outbox.is_idle(channel.now)


def test_new_channel_gets_the_open_incidents_but_not_the_past_ones(channel):
    channel.record(A, 2)
    channel.record(B, 1)
    channel.now += 5 * SECOND
    channel.outbox = Outbox(channel.node, channel.ledger, channel.freshness, "phone")
    assert list(channel.run(9).values()) == [{B: Kind.FIRING}]


def test_filter_that_changes_neither_hides_an_end_nor_brings_up_skipped_incidents(channel):
    channel.record(A, 1)
    channel.run(5)
    channel.outbox.accepts = lambda incident, episode: False
    channel.record(A, 2)
    channel.record(B, 2)
    assert list(channel.run(9).values()) == [{A: Kind.RESOLVED}]
    channel.outbox.accepts = lambda incident, episode: True
    assert channel.run(9) == {}
    channel.record(B, 4)
    assert list(channel.run(9).values()) == [{B: Kind.MISSED}]


@pytest.mark.parametrize("is_keep_alive", [False, True])
def test_one_reminder_per_interval_lists_all_open_incidents(channel, is_keep_alive):
    channel.reminders = Reminders(60 * SECOND, is_keep_alive)
    channel.record(A, 1)
    assert channel.run(30) == {2: {A: Kind.FIRING}}
    channel.record(B, 1)
    channel.run(2)
    saved = channel.node.stores.incidents.changes
    both = {A: Kind.REMINDER, B: Kind.REMINDER}
    assert channel.run(100) == {31: both, 92: both}
    assert (channel.node.stores.incidents.changes == saved) is is_keep_alive  # it wakes no disk
    channel.record(A, 2)
    channel.record(B, 2)
    assert list(channel.run(130).values()) == [{A: Kind.RESOLVED, B: Kind.RESOLVED}]


def test_silenced_incident_neither_causes_a_reminder_nor_appears_in_one(channel):
    channel.reminders = MINUTELY
    channel.record(A, 1)
    channel.run(30)
    channel.silenced = {A}
    channel.record(B, 1)
    assert channel.run(100) == {2: {B: Kind.FIRING}, 63: {B: Kind.REMINDER}}


@pytest.mark.parametrize(("is_keep_alive", "count"), [(False, 0), (True, 1)])
def test_incident_that_the_filter_now_rejects_is_only_kept_alive(channel, is_keep_alive, count):
    channel.reminders = Reminders(60 * SECOND, is_keep_alive)
    channel.record(A, 1)
    channel.run(5)
    channel.outbox.accepts = lambda incident, episode: False
    assert len(channel.run(70)) == count


def test_alert_that_was_sent_without_a_majority_is_ended_although_the_others_ended_it(channel):
    channel.freshness.set_majority(False, channel.now)
    channel.record(A, 1)
    assert list(channel.run(3).values()) == [{A: Kind.FIRING}]
    channel.freshness.set_majority(True, channel.now)
    channel.record(A, 2)
    channel.ledger.put_receipts("mail", {A: Receipt(2, "warning")}, channel.now)
    assert list(channel.run(20).values()) == [{A: Kind.RESOLVED}]


def test_message_whose_receipt_does_not_fit_is_repeated_less_and_less_often(channel):
    channel.record(A, 1)
    store = channel.node.stores.incidents
    store.quota = store.pinned
    assert channel.run(200) == {2: {A: Kind.FIRING}}
    assert not channel.outbox.is_idle(channel.now)
    assert list(channel.run(2000)) == [103, 704, 1905]


def test_ledger_knows_when_an_open_incident_was_last_sent(channel):
    channel.record(A, 1)
    assert channel.ledger.last_notification(A) is None
    channel.run(2)
    assert channel.ledger.last_notification(A).at == channel.now
    for phase in (2, 3):
        channel.record(A, phase)
        assert channel.ledger.last_notification(A) is None


def test_closed_outbox_is_not_told_of_changes_but_the_others_are(channel):
    other = Outbox(channel.node, channel.ledger, channel.freshness, "phone")
    other.close()
    channel.record(A, 1)
    assert [len(outbox.owed(channel.now)) for outbox in (other, channel.outbox)] == [0, 1]


def test_item_whose_receipt_is_overwritten_waits_without_delaying_others(channel):
    channel.record(A, 1)
    channel.run(5)
    channel.ledger.put_receipts("mail", {A: Receipt()}, channel.now)
    channel.record(B, 1)
    assert channel.run(400) == {2: {B: Kind.FIRING}, 298: {A: Kind.FIRING}}


def test_alert_from_before_1970_is_sent_once(channel):
    channel.ledger.put_episodes({A: Episode(1, "warning", -5, problem="it is full")}, channel.now)
    assert channel.run(400) == {2: {A: Kind.FIRING}}


def test_reminder_that_fails_halfway_continues_with_the_rest(channel):
    channel.record(A, 1)
    channel.record(B, 1)
    channel.run(70)
    while not (items := channel.outbox.poll(bool, MINUTELY, channel.now)):
        channel.now += SECOND
    channel.outbox.delivered(items[:1], MINUTELY, channel.now)
    channel.outbox.abandon(channel.now)
    channel.reminders = MINUTELY
    assert list(map(list, channel.run(70).values())) == [[B], [A, B]]


@pytest.mark.parametrize("was_sent", [False, True])
def test_silenced_backlog_costs_little_and_delays_no_news(channel, was_sent):
    channel.reminders = MINUTELY
    held = [f"memory_full n{number}" for number in range(1000)]
    for incident in held:
        channel.record(incident, 1)
    channel.run(5 * was_sent)
    channel.silenced = set(held)
    channel.run(70)
    asked = []
    channel.outbox.accepts = lambda incident, episode: not asked.append(incident)
    assert channel.run(100) == {}
    assert len(asked) <= 100 * 50
    channel.record(A, 1)
    assert channel.run(2) == {2: {A: Kind.FIRING}}
    channel.silenced.remove(held[500])
    (message,) = channel.run(25).values()
    assert held[500] in message


def test_neither_keep_alives_nor_retries_ask_the_peers(channel):
    channel.node.stores.replicator.ask = ask = Mock()
    channel.reminders = Reminders(60 * SECOND, is_keep_alive=True)
    channel.record(A, 1)
    assert len(channel.run(70)) == 2
    channel.outbox.back_off(channel.now)
    channel.record(B, 1)
    assert list(channel.run(20).values()) == [{B: Kind.FIRING}]
    assert ask.call_count == 1


def test_metered_leaf_fetches_a_silence_that_it_has_missed_before_its_turn():
    fleet = WatchedFleet(shops("20 MB"))
    driver, index = fleet.driver, fleet.members("leaf")[0]
    leaf = driver.nodes[index]
    ledger = Ledger(leaf.stores.incidents)
    outbox = Outbox(leaf, ledger, Freshness(leaf, started=0), "mail")
    outbox.poll(bool, None, driver.now)
    fleet.run(20)
    for server in fleet.members("office"):
        driver.nodes[server].stores.config.merge(Entry("silence a", "all", 9, 1, 600), driver.now)
    episode = Episode(1, "warning", is_due=True, problem="it is full")
    ledger.store.merge(Entry(f"episode:{A}", episode.to_text(200), 9, 1, 600), driver.now)
    for _ in range(30):
        is_silenced = leaf.stores.config.get("silence a", driver.now)
        assert not outbox.poll(lambda _, may_send=not is_silenced: may_send, None, driver.now)
        driver.flush(index)
        fleet.run(1)
