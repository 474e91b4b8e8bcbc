"""Chance on the links: what is drawn for a datagram, and for a message over TCP.

Chance is *addressed*, not drawn from a generator with a state: every random number is a function of
the seed, the link, the number of the datagram on that link, and its purpose. So a run does not
depend on the order in which links are asked, and two settings under the same seed meet the same
losses and delays. An address is a path in a tree whose every step is one output of SplitMix64
(Steele, Lea and Flood, 2014): from a state, child i is the i-th number of the stream that starts
there.

Words are masked to 64 bits, where compiled code wraps by itself, and both give the same numbers.

Not modelled: congestion control, acknowledgements and fast retransmission of TCP.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from types import SimpleNamespace

from priomon_sim.network.latency import CONSTANT, LOGNORMAL, NORMAL, UNIFORM

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:
    from priomon_core.arrays import exponential, truncate

SEGMENT_BYTES = 1448  # payload bytes of a TCP segment on Ethernet: 1,500 less the headers
SEGMENT_HEADER_BYTES = 52  # IPv4 20, TCP 20, time stamps 12
MIN_RTO_NS = 200_000_000  # ns; the least retransmission time-out of Linux, where RFC 6298 says 1 s
MAX_RTO_NS = 120_000_000_000
MAX_RETRIES = 15  # then Linux gives the connection up (tcp_retries2)

# What a datagram's random numbers decide: the index of each below its state.
LOSS, LATENCY, COPY, DUPLICATE, REORDER, BURST, SEGMENTS = range(7)
# In place of a link, below the seed: when there are bursts; which of several shortest paths a link
# takes.
BURSTS, ROUTES = 1 << 40, 1 << 41

# C integers, once compiled.
_CONSTANT, _UNIFORM, _NORMAL, _LOGNORMAL = CONSTANT, UNIFORM, NORMAL, LOGNORMAL
_LOSS, _LATENCY = LOSS, LATENCY
_WORD = 0xFFFFFFFFFFFFFFFF
_GOLDEN, _FIRST, _SECOND = 0x9E3779B97F4A7C15, 0xBF58476D1CE4E5B9, 0x94D049BB133111EB


def child_state(state: int, index: int) -> int:
    """The 64-bit state under `state` with this index."""
    z = (state + index * _GOLDEN + _GOLDEN) & _WORD
    z = ((z ^ (z >> 30)) * _FIRST) & _WORD
    z = ((z ^ (z >> 27)) * _SECOND) & _WORD
    return z ^ (z >> 31)


def uniform(state: int, index: int) -> float:
    """A number in (0, 1), never 0 or 1: the top 52 bits of a child, and half a step."""
    return (float(child_state(state, index) >> 12) + 0.5) * 2.0**-52


def path_delay(state: int, hops: int, loss: float, row: Sequence[float], first: int = 0) -> int:
    """Nanoseconds that a datagram takes over `hops` hops from the `first` on, each with its own
    luck; -1 if one of them loses it.
    """
    losses, delays = child_state(state, _LOSS), child_state(state, _LATENCY)
    total = 0
    for hop in range(first, first + hops):
        if uniform(losses, hop) < loss:
            return -1
        total += delay_quantile(row, uniform(delays, hop))
    return total


def datagram_delay(
    seed: int, link: int, message: int, hops: int, loss: float, row: Sequence[float]
) -> int:
    """`path_delay` of the datagram with this number on this link."""
    return path_delay(child_state(child_state(seed, link), message), hops, loss, row)


def tcp_delay(
    seed: int, link: int, message: int, size: int, hops: int, loss: float, row: Sequence[float]
) -> tuple[int, int]:
    """Nanoseconds until the last segment of a message is there (-1: given up) and the bytes of all
    retransmissions.
    """
    segments = child_state(child_state(child_state(seed, link), message), SEGMENTS)
    last = extra = 0
    for segment in range(max(1, -(-size // SEGMENT_BYTES))):
        length = min(SEGMENT_BYTES, size - segment * SEGMENT_BYTES)
        waited, timeout, attempt = 0, MIN_RTO_NS, 0
        tries = child_state(segments, segment)
        taken = path_delay(child_state(tries, attempt), hops, loss, row)
        while taken < 0:
            if attempt == MAX_RETRIES:
                return -1, extra
            attempt += 1
            waited += timeout
            timeout = min(2 * timeout, MAX_RTO_NS)
            extra += length + SEGMENT_HEADER_BYTES
            taken = path_delay(child_state(tries, attempt), hops, loss, row)
        last = max(last, waited + taken)
    return last, extra


# P. J. Acklam's rational approximation of the inverse normal distribution (2003), relative error
# under 1.2e-9, in Horner's form.
_A = (
    -3.969683028665376e01,
    2.209460984245205e02,
    -2.759285104469687e02,
    1.383577518672690e02,
    -3.066479806614716e01,
    2.506628277459239,
)
_B = (
    -5.447609879822406e01,
    1.615858368580409e02,
    -1.556989798598866e02,
    6.680131188771972e01,
    -1.328068155288572e01,
    1.0,
)
_C = (
    -7.784894002430293e-03,
    -3.223964580411365e-01,
    -2.400758277161838,
    -2.549732539343734,
    4.374664141464968,
    2.938163982698783,
)
_D = (7.784695709041462e-03, 3.224671290700398e-01, 2.445134137142996, 3.754408661907416, 1.0)
_TAIL = 0.02425


def normal_quantile(u: float) -> float:
    """The value below which a share `u`, 0 < u < 1, of the standard normal distribution lies."""
    tail = min(u, 1.0 - u)
    above = below = 0.0
    if tail < _TAIL:
        x = math.sqrt(-2.0 * math.log(tail))
        for factor in _C:
            above = above * x + factor
        for factor in _D:
            below = below * x + factor
        return above / below if u < 0.5 else -above / below
    x = u - 0.5
    for factor in _A:
        above = above * x * x + factor
    for factor in _B:
        below = below * x * x + factor
    return x * above / below


def delay_quantile(row: Sequence[float], u: float) -> int:
    """The delay (ns) below which a share `u`, 0 < u < 1, of the distribution `row` lies."""
    kind, start, width = row[0], row[1], row[2] if len(row) > 2 else 0.0
    if kind == _CONSTANT:
        return truncate(start)
    if kind == _UNIFORM:
        return truncate(start + width * u)
    if kind == _NORMAL:
        return truncate(max(start + width * normal_quantile(u), row[3]))
    if kind == _LOGNORMAL:
        return truncate(exponential(start + width * normal_quantile(u)))
    place = 1.0 + u * (len(row) - 2)
    below = min(int(place), len(row) - 2)  # a share next to 1 is rounded up to the last value
    return truncate(row[below] + (row[below + 1] - row[below]) * (place - below))
