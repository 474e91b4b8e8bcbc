"""Splits datagrams by purpose from their bytes alone, as docs/reference/wire.md describes them.

It shares no code with the ledger or the codec. The wire cannot tell a critical update from a
routine one, or an empty push that is sent for its claims from an ack on which claims ride.
"""

from collections import Counter

BY_KIND = {
    **dict.fromkeys([0x40, 0x47], "queries"),
    **dict.fromkeys([0x41, 0x53, 0x54, 0x61], "comparing versions"),
    **dict.fromkeys([0x43, 0x44, 0x45, 0x46], "failure detection"),
    0x51: "acks and keepalives",
    0x56: "shared state",
    0x57: "congestion control",
}
MERGED = {
    "routine updates": "updates",
    "critical updates": "updates",
    "copies of critical updates": "copies",
    "copies of high updates": "copies",
}
EITHER = "ack or claims"
CLAIMS = 0x08  # in the first byte


def skip_varint(data, at):
    value = shift = 0
    while data[at] & 0x80:
        value, shift, at = value | (data[at] & 0x7F) << shift, shift + 7, at + 1
    return value | data[at] << shift, at + 1


class WireRecount:
    def __init__(self):
        self.bytes = Counter()
        self._newest = {}  # by link: the highest number of a push
        self._previous = {}  # by link: the time and numbers of the latest push with updates

    def add(self, link, now, payload, size):
        self.bytes[self._classify(link, now, payload)] += size

    def _classify(self, link, now, data):
        kind, flags = data[0] & ~CLAIMS, data[7] if len(data) > 7 else 0
        if kind in (0x50, 0x60):
            return self._classify_push(link, now, data)
        if kind == 0x42 and data[7:11] + b"\1\0\0" in data[14:]:  # the recipient at version 1
            return "rumours"
        if kind == 0x42:
            return "repair" if data[11] or data[12] else "comparing versions"
        if kind == 0x52:
            checksum_or_probe = "comparing versions" if flags & 1 else "failure detection"
            return "building the tree" if flags & 2 else checksum_or_probe
        return BY_KIND[kind]

    def _classify_push(self, link, now, data):
        flags = data[7]
        number, at = skip_varint(data, 12)
        distance, at = skip_varint(data, at)
        for _ in range(2 if flags & 16 else 1):
            _, at = skip_varint(data, at)
        if flags & 2:
            at = skip_varint(data, at + 4)[1] + 2
        count, _ = skip_varint(data, at)
        previous = self._previous.pop(link, None)
        if flags & 4:
            self._newest[link] = number
        if flags & (4 | 8):
            return "building the tree"
        if not count and not distance:
            return EITHER if data[0] & CLAIMS else "acks and keepalives"
        if count:
            self._previous[link] = now, number, distance
        if previous == (now, number, distance):
            return "copies"
        if number <= self._newest.get(link, -1):
            return "resends"
        self._newest[link] = number
        return "updates"

    def check(self, ledger):
        """Assert that the bytes by purpose agree, where the wire can tell."""
        counted, recounted = Counter(), self.bytes.copy()
        for purpose, size in ledger.items():
            counted[MERGED.get(purpose, purpose)] += size
        either = recounted.pop(EITHER, 0)
        claims = counted["failure detection"] - recounted["failure detection"]
        assert 0 <= claims <= either
        recounted.update({"failure detection": claims, "acks and keepalives": either - claims})
        assert +counted == +recounted, (counted - recounted, recounted - counted)
