"""Counter-based random numbers for the network model.

Each random number is a pure function of the seed, the link, the datagram's sequence number on that
link, and the number's purpose. A run therefore does not depend on the order in which links are
used, and two configurations with the same seed see the same losses and delays.

These inputs form a path in a tree of states. Child i of a state is the ith output of SplitMix64
(Steele, Lea and Flood, 2014) seeded with that state. Values are masked to 64 bits, so plain Python
gives the same numbers as compiled code.

The TCP model leaves out congestion control, acknowledgements and fast retransmit.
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
    from priomon_core.helpers.arrays import exponential, truncate

SEGMENT_BYTES = 1448  # the payload of a TCP segment on Ethernet: 1,500 minus the headers
SEGMENT_HEADER_BYTES = 52  # IPv4 20, TCP 20, timestamps 12
MIN_RTO_NS = 200_000_000  # Linux's minimum retransmission timeout; RFC 6298 says 1 s
MAX_RTO_NS = 120_000_000_000
MAX_RETRIES = 15  # Linux then drops the connection (tcp_retries2)

# Indexes for `child_state` on a datagram's state, one for each use of random numbers.
LOSS, LATENCY, COPY, DUPLICATE, REORDER, BURST, SEGMENTS, HOPS = range(8)
# Indexes for `child_state` on the seed, apart from link IDs: for burst schedules and route choices.
BURSTS, ROUTES = 1 << 40, 1 << 41

# Private copies, which become C integers when this module is compiled.
_CONSTANT, _UNIFORM, _NORMAL, _LOGNORMAL = CONSTANT, UNIFORM, NORMAL, LOGNORMAL
_LOSS, _LATENCY = LOSS, LATENCY

# The constants of SplitMix64.
_MASK_64 = 0xFFFFFFFFFFFFFFFF
_GOLDEN_GAMMA = 0x9E3779B97F4A7C15
_MIX_1 = 0xBF58476D1CE4E5B9
_MIX_2 = 0x94D049BB133111EB


def link_id(source: int, target: int) -> int:
    """Return the ID of a link, which also selects its random numbers.

    The low 16 bits of both nodes are below the flag bits, and their high 8 bits are above them.
    """
    low = (source & 0xFFFF) << 16 | target & 0xFFFF
    return (source >> 16) << 50 | (target >> 16) << 42 | low


def child_state(state: int, index: int) -> int:
    """Derive an independent 64-bit random state from `state` and `index`, using SplitMix64."""
    z = (state + index * _GOLDEN_GAMMA + _GOLDEN_GAMMA) & _MASK_64
    z = ((z ^ (z >> 30)) * _MIX_1) & _MASK_64
    z = ((z ^ (z >> 27)) * _MIX_2) & _MASK_64
    return z ^ (z >> 31)


def uniform(state: int, index: int) -> float:
    """Return a uniform random number strictly between 0 and 1.

    The number comes from the top 52 bits of `child_state(state, index)`.
    """
    return (float(child_state(state, index) >> 12) + 0.5) * 2.0**-52


def path_delay(
    state: int, hops: int, loss: float, latency: Sequence[float], first_hop: int = 0
) -> int:
    """Return the delay (ns) of a datagram over `hops` hops, or -1 if it is lost.

    Each hop, numbered from `first_hop`, draws its own loss and latency.
    """
    losses, delays = child_state(state, _LOSS), child_state(state, _LATENCY)
    total = 0
    for hop in range(first_hop, first_hop + hops):
        if uniform(losses, hop) < loss:
            return -1
        total += delay_quantile(latency, uniform(delays, hop))
    return total


def datagram_delay(
    seed: int, link: int, message: int, hops: int, loss: float, latency: Sequence[float]
) -> int:
    """Return the delay (ns) of datagram number `message` on a link, or -1 if it is lost."""
    return path_delay(child_state(child_state(seed, link), message), hops, loss, latency)


def tcp_delay(
    seed: int, link: int, message: int, size: int, hops: int, loss: float, latency: Sequence[float]
) -> tuple[int, int]:
    """Return the delay (ns) of a TCP message's last segment, and the bytes retransmitted.

    The delay is -1 if TCP gives up.
    """
    message_state = child_state(child_state(child_state(seed, link), message), SEGMENTS)
    slowest = 0
    retransmitted = 0
    for segment in range(max(1, -(-size // SEGMENT_BYTES))):
        length = min(SEGMENT_BYTES, size - segment * SEGMENT_BYTES)
        segment_state = child_state(message_state, segment)
        waited = 0
        timeout = MIN_RTO_NS
        attempt = 0
        delay = path_delay(child_state(segment_state, attempt), hops, loss, latency)
        while delay < 0:
            if attempt == MAX_RETRIES:
                return -1, retransmitted
            attempt += 1
            waited += timeout
            timeout = min(2 * timeout, MAX_RTO_NS)
            retransmitted += length + SEGMENT_HEADER_BYTES
            delay = path_delay(child_state(segment_state, attempt), hops, loss, latency)
        slowest = max(slowest, waited + delay)
    return slowest, retransmitted


# P. J. Acklam's rational approximation of the inverse normal distribution (2003). Its relative
# error is below 1.2e-9. The coefficients are in the order of Horner's method.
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
    """Return the `u` quantile of the standard normal distribution, for 0 < u < 1."""
    tail = min(u, 1.0 - u)
    numerator = denominator = 0.0
    if tail < _TAIL:
        x = math.sqrt(-2.0 * math.log(tail))
        for coefficient in _C:
            numerator = numerator * x + coefficient
        for coefficient in _D:
            denominator = denominator * x + coefficient
        return numerator / denominator if u < 0.5 else -numerator / denominator
    x = u - 0.5
    for coefficient in _A:
        numerator = numerator * x * x + coefficient
    for coefficient in _B:
        denominator = denominator * x * x + coefficient
    return x * numerator / denominator


def delay_quantile(latency: Sequence[float], u: float) -> int:
    """Return the `u` quantile (ns) of a latency distribution, for 0 < u < 1."""
    kind = latency[0]
    location = latency[1]
    if kind == _CONSTANT:
        return truncate(location)
    scale = latency[2]
    if kind == _UNIFORM:
        return truncate(location + scale * u)
    if kind == _NORMAL:
        return truncate(max(location + scale * normal_quantile(u), latency[3]))
    if kind == _LOGNORMAL:
        return truncate(exponential(location + scale * normal_quantile(u)))
    # An empirical distribution: interpolate between its sorted samples.
    rank = 1.0 + u * (len(latency) - 2)
    lower = min(int(rank), len(latency) - 2)  # `rank` can round up to the last sample
    return truncate(latency[lower] + (latency[lower + 1] - latency[lower]) * (rank - lower))
