"""Encodes messages as bytes, and decodes them. docs/reference/wire.md specifies the format.

Each message has a `put` function next to its `read` function. Lists are sorted by key and no
field can be written in two ways, so every message has exactly one encoding.

Messages refer to slots of a replica, so decoding may add origins to it. Every `read` function
therefore works in two steps: it parses the whole datagram, up to `Reader.finish`, and only then
touches the replica. An invalid datagram changes nothing.

Each line below imports only from the lines under it, and from `priomon_core.encoding`:

    codec                             `Codec`: the header, and the table of message kinds
    push, repair, requests, shared    the bodies of the messages
    dense                             the entries of dense pushes
    bits                              fields that do not fill whole bytes
    fields                            updates and pulses, which several messages have
"""

from priomon_core.wire.codec import SEALED_MARKER, Codec, cluster_tag
from priomon_core.wire.repair import KEY_END

__all__ = ["KEY_END", "SEALED_MARKER", "Codec", "cluster_tag"]
