"""Sends alarms past the tree while a node saves data, because the gate slows the tree's repair.

An alarm's origin sends its record to the saving gateways. So do its neighbours, since a new process
may not know those yet. A saving node sends it on to the peers that it has heard last, which no
firewall hides. From there, the tree takes over. Each record costs a token of an `Allowance`.

The origin and a saving gateway add a ping, and repeat it ever more rarely until they hear the peer.
If that takes long, they send the record again, so an alarm outlasts an outage.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from priomon_core.config import NEVER, SECOND, GossipSettings
from priomon_core.failure.detection import FailureDetection
from priomon_core.repair import Scuttlebutt
from priomon_core.state.messages import Ask, Call, Digest
from priomon_core.state.peers import Directory, Outbox, Peer
from priomon_core.state.table import zero_row
from priomon_core.tree.allowance import Allowance

LEAF_COPIES, GATEWAY_COPIES = 2, 8  # a gateway must reach all of its sides
FRESH_NS = 2 * SECOND  # a peer answers, and a node that is joining hears it, within this time
MIN_REPEAT_NS = 5 * SECOND


@dataclass
class Silence:
    """A peer that has not answered, and the time at which it was sent each origin's record."""

    key: int
    since: int
    ping_at: int
    records: dict[int, int]


class Courier:
    """One node's direct alarms. `neighbours()` lists its tree neighbours. Times are in ns.

    Attributes:
        is_gateway: Whether this node is a gateway, or has been one while it saves.
        is_short: Whether its reserve is nearly gone, so that it repeats pings more rarely.
    """

    def __init__(
        self,
        detection: FailureDetection,
        directory: Directory,
        neighbours: Callable[[], Sequence[int]],
        settings: GossipSettings,
    ) -> None:
        self.is_gateway = self.is_short = False
        self._silences: dict[Peer, Silence] = {}
        self._detection = detection
        self._replica = detection.replica
        self._directory = directory
        self._neighbours = neighbours
        self._repair = Scuttlebutt(self._replica, settings)
        self._allowance = Allowance(0)
        self._gateways: dict[Peer, int] = {}
        self._crossings: dict[int, int] = {}  # the version of each origin's last alarm
        self._fresh: dict[int, tuple[int, int, set[Peer]]] = {}  # the one before, time, recipients
        self._news: object = None
        self._sent_at = -NEVER  # this node's last alarm

    def awaits_ack(self) -> bool:
        """Return whether no peer has answered a ping since this node's last alarm."""
        return max(self._detection.acked.values(), default=-NEVER) < self._sent_at

    def note_heard(self, peer: Peer, now: int) -> None:
        """Stop calling a peer, and send it the records that it may have missed."""
        if silence := self._silences.pop(peer, None):
            for origin, sent_at in silence.records.items():
                if now - sent_at >= FRESH_NS:
                    self._send(origin, 0, peer, silence.key, now)

    def collect(self, is_saving: bool, was_gateway: bool, now: int) -> Outbox:
        """Return the messages that are due. `was_gateway` is about the previous process."""
        replica, outbox = self._replica, self._repair.outbox
        budgets = self._detection.budgets
        news = replica.useful, replica.versions[replica.own], replica.levels, replica.gateways
        if news != self._news:
            self._news = news
            self._update_gateways(is_saving, was_gateway)
            self._find_alarms(was_gateway, now)
        for origin, (base, at, recipients) in list(self._fresh.items()):
            if now - at > FRESH_NS + 2 * budgets.sleep:
                del self._fresh[origin]
                continue
            for peer, key in self._choose_peers(origin, is_saving).items():
                is_due = key != origin and peer not in recipients and not budgets.is_asleep(key)
                if is_due and len(recipients) < GATEWAY_COPIES:
                    recipients.add(peer)
                    is_sent = self._send(origin, base, peer, key, now)
                    if is_sent and (origin == replica.key or (is_saving and self.is_gateway)):
                        silence = Silence(key, now, now + FRESH_NS, {})
                        self._silences.setdefault(peer, silence).records[origin] = now
                        outbox.append((peer, Call(replica.key, Ask.PING)))
        for peer, silence in self._silences.items():
            if now >= silence.ping_at:
                pause = round((now - silence.since) * (3 if self.is_short else 1 / 2))
                silence.ping_at = now + max(pause, MIN_REPEAT_NS)
                outbox.append((peer, Call(replica.key, Ask.PING)))
        due = outbox.copy()
        outbox.clear()
        return due

    def _update_gateways(self, is_saving: bool, was_gateway: bool) -> None:
        """Remember the gateways while they save. A split tree or a crash makes their role lapse."""
        replica, departed = self._replica, self._detection.membership.departed
        self.is_gateway &= is_saving
        self.is_gateway |= was_gateway or replica.key in replica.gateways
        for peer, key in list(self._gateways.items()):
            is_running = self._directory.key_at(peer) == key and key not in departed
            if is_running and key not in replica.levels:
                del self._gateways[peer]
        for key in (replica.gateways & replica.levels.keys()) - {replica.key}:
            if (peer := self._directory.peer_of(key)) is not None:
                self._gateways[peer] = key

    def _find_alarms(self, was_gateway: bool, now: int) -> None:
        replica, values, before = self._replica, self._replica.values, self._crossings
        slots = range(len(values.keys)) if self.is_gateway or self._gateways else [replica.own]
        versions = ((slot, replica.versions[slot]) for slot in slots)
        self._crossings = {values.keys[s]: values.last_crossing(s, v) for s, v in versions if v}
        has_watched = was_gateway or len(before) > 1  # otherwise the others' alarms are old
        for origin, version in self._crossings.items():
            if version > before.get(origin, 0) and (has_watched or origin == replica.key):
                self._fresh[origin] = before.get(origin, 0), now, set()

    def _choose_peers(self, origin: int, is_saving: bool) -> dict[Peer, int]:
        """Return the addresses and keys of the nodes that get an origin's alarm from this one."""
        replica = self._replica
        peers = self._gateways if origin == replica.key or origin in self._neighbours() else {}
        if not (is_saving and (self.is_gateway or origin == replica.key)):
            return peers
        heard = self._detection.direct
        keys = [key for key in heard if replica.known(key) is not None]
        keys = sorted((key for key in keys if not replica.is_spared(key)), key=heard.__getitem__)
        count = GATEWAY_COPIES if self.is_gateway else LEAF_COPIES
        return peers | {self._directory.peer_of(key): key for key in keys[-count:]}

    def _send(self, origin: int, base: int, peer: Peer, key: int, now: int) -> bool:
        """Send an origin's record as if the peer had asked for it, and return whether it left."""
        replica, allowance = self._replica, self._allowance
        if peer is None or (slot := replica.known(origin)) is None:
            return False
        allowance.interval = max(replica.base_pace(replica.key), replica.base_pace(key), SECOND)
        if not allowance.take_for([(slot, base, replica.versions[slot])], replica.values, now):
            return False
        key = self._directory.key_at(peer) or key
        self._repair.receive(Digest(key, slot, 1, zero_row(1), None, 0), peer, now)
        if origin == replica.key:
            self._sent_at = now
        return True
