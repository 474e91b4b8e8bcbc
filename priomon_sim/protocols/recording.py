"""Records the library's values in a way that every subclass can intercept."""

from collections.abc import Callable
from functools import lru_cache

from priomon_core.helpers.subclassing import signature
from priomon_results.measure.custom import Headline
from priomon_sim import ArrayProtocol, Protocol


def record(
    protocol: Protocol | ArrayProtocol, name: str, value: float, *unit: str, headline: Headline
) -> None:
    """Call `protocol.record_value`, without `headline` if an override does not accept that."""
    if _accepts_headline(type(protocol).record_value):
        protocol.record_value(name, value, *unit, headline=headline)
    else:
        protocol.record_value(name, value, *unit)


@lru_cache(maxsize=64)
def _accepts_headline(method: Callable[..., None]) -> bool:
    try:
        signature(method).bind_partial(headline="both")
    except TypeError:
        return False
    return True
