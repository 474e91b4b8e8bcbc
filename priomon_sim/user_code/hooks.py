"""Opt-in hooks: methods that the simulator calls only if they are marked with `@sim.hook`.

A protocol may use a hook's name for a method of its own, which the simulator must not call. For the
same reason, every new hook must be opt-in.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any

from priomon_core.errors import SettingError

HOOK_NAMES = (
    "setup",
    "leaving",
    "measure",
    "measure_cluster",
    "measure_event",
    "connection_broken",
    "transfer_progressed",
)
MARK = "is_priomon_hook"


def hook[Method: Callable[..., Any]](method: Method) -> Method:
    """Mark a method of a `Protocol` as a hook. Overrides in subclasses inherit the mark.

    Raises `SettingError` if there is no hook with the method's name.
    """
    if method.__name__ not in HOOK_NAMES:
        raise SettingError(
            f"@hook: found the method {method.__qualname__}, expected one of "
            f"{', '.join(HOOK_NAMES)}; other methods need no decorator"
        )
    setattr(method, MARK, True)
    return method


@lru_cache(maxsize=64)
def find_hook(protocol: type, name: str) -> Callable[..., Any] | None:
    """Return the function that implements a hook, or None if the class has not opted in."""
    is_marked = any(hasattr(vars(cls).get(name), MARK) for cls in protocol.__mro__)
    return getattr(protocol, name) if is_marked else None


def find_method(protocol: object, name: str) -> Any:
    """Return a method, even if the protocol hides it with data, as in `self.received = set()`."""
    member = getattr(protocol, name)
    if callable(member):
        return member
    members = (vars(cls).get(name) for cls in type(protocol).__mro__)
    method: Any = next(filter(callable, members))
    return method.__get__(protocol)
