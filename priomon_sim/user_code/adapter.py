"""Runs a user's `Protocol` as a node's `Strategy`, and keeps the names of the two apart.

A node works with an `Adapter`, which owns the state of the strategy. The user's object is a second
one, so it is free to have attributes such as `round`, `step` or `deadline` of its own.

That object is also a `Scuttlebutt`, whose methods a subclass may call and override. The adapter
therefore forwards each call to it, and its base class `Adapted` hands the call back if there is no
override:

    node -> Adapter.greet -> the user's greet -> Adapted.greet -> Scuttlebutt.greet(adapter)
"""

import reprlib
from collections.abc import Callable
from inspect import isfunction
from numbers import Real
from typing import Any

from priomon_core import IS_COMPILED
from priomon_core.config import NEVER, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.helpers.subclassing import accepts, alias, call_override, signature
from priomon_core.repair import Scuttlebutt
from priomon_core.state.messages import Message
from priomon_core.strategy import Outbox, Strategy
from priomon_sim.user_code.hooks import find_method
from priomon_sim.user_code.message_checks import check_peer


def _call(protocol: Adapted, name: str, *arguments: Any) -> Any:
    """Call a protocol's method. Raises `SettingError` if it was not written as an override."""
    method = find_method(protocol, name)
    try:
        return method(*arguments)
    except TypeError:
        if not isfunction(getattr(method, "__func__", None)) or accepts(method, len(arguments)):
            raise
    raise SettingError(
        f"{type(protocol).__name__}.{name}{signature(method)} replaces a method of Strategy, which "
        "the simulator calls with other arguments; rename the method"
    )


def _forward_input(name: str) -> Any:
    """Return a method that calls the protocol for the node, and checks what it has done."""

    def method(self: Adapter, *arguments: Any) -> None:
        _call(self.protocol, name, *arguments)
        self.collect_outputs()

    return method


def _forward(name: str) -> Any:
    return lambda self, *arguments: _call(self.protocol, name, *arguments)


def _forward_if_override(name: str) -> Any:
    return lambda self, *arguments: call_override(self.protocol, name, *arguments)


class Adapter(Scuttlebutt):
    """The strategy of a node that runs `protocol`. The simulator sets `cluster_size`."""

    round = _forward_input("round")
    receive = _forward_input("receive")
    published = _forward_input("published")
    greet = _forward_input("greet")
    request = _forward_input("request")
    flush = _forward_input("flush")

    # `Scuttlebutt` calls these itself.
    send = _forward("send")
    send_digest = _forward("send_digest")
    watch_roster = _forward("watch_roster")
    is_stable = _forward("is_stable")

    # A protocol may use these names for other methods.
    needs_peers = _forward_if_override("needs_peers")
    batches_updates = _forward_if_override("batches_updates")
    sees_loss = _forward_if_override("sees_loss")
    assume_synchronized = _forward_if_override("assume_synchronized")

    def __init__(self, protocol: Adapted, replica: Any, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self.protocol = protocol
        self.cluster_size: int | None = None

    def connect(self) -> None:
        """Take over what the protocol's `__init__` has set, before the node starts."""
        protocol = self.protocol
        self._core_congestion = protocol._core_congestion
        self.adapts_rate = protocol.adapts_rate
        self._node_outbox = self.outbox
        flush = find_method(protocol, "flush")
        self._has_flush = flush != super(Adapted, protocol).flush and accepts(flush, 1)
        self.collect_outputs()

    def step(self, due: int) -> int:
        """See `Strategy.step`."""
        chosen = _call(self.protocol, "step", due)
        if not isinstance(chosen, int | Real):
            raise SettingError(
                f"{type(self.protocol).__name__}.step() returned {reprlib.repr(chosen)}, but the "
                "simulator calls it for the time of the next round; rename the method"
            )
        self.collect_outputs()
        return int(chosen)  # type: ignore[arg-type]

    def collect_outputs(self) -> None:
        """Read the protocol's deadline, and raise `SettingError` if its outbox cannot be sent."""
        if self._has_flush:  # otherwise, `deadline` means something else
            deadline: Any = vars(self.protocol).get("deadline")
            is_time = isinstance(deadline, int | Real)
            self.deadline = int(min(NEVER, deadline)) if is_time else NEVER
        if self.outbox is not self._node_outbox:
            raise _outbox_error(self.protocol, "was replaced")
        for entry in self.outbox:
            match entry:
                case (peer, Message()):
                    if self.cluster_size is not None:
                        check_peer(peer, self.cluster_size)
                case _:
                    raise _outbox_error(self.protocol, f"contains {reprlib.repr(entry)}")


def _outbox_error(protocol: Adapted, problem: str) -> SettingError:
    return SettingError(
        f"{type(protocol).__name__}.outbox {problem}, but the simulator keeps the node's outgoing "
        "messages in this list; rename your attribute"
    )


def adapter_of(protocol: Adapted, method: str) -> Adapter:
    """Return the adapter that `method` needs. Raises `SettingError` if there is none."""
    if protocol._core_adapter is not None:
        return protocol._core_adapter
    if type(protocol).has_replica == 0:
        cause = "the class sets has_replica = False; use send() instead, or remove that line"
    else:
        cause = "there is none before super().__init__(replica, settings), or in measure_cluster()"
    raise SettingError(f"{type(protocol).__name__}: {method}() needs a replica, but {cause}")


def _run_on_adapter(name: str) -> Any:
    built_in: Callable[..., Any] = getattr(Scuttlebutt, name)
    return lambda self, *arguments, **named: built_in(adapter_of(self, name), *arguments, **named)


def _read_from_adapter(name: str) -> Any:
    return alias(f"_core_adapter.{name}")


class Adapted(Scuttlebutt):
    """The members that `Protocol` inherits, redirected to its adapter if it has a replica."""

    has_replica = True
    _core_adapter: Adapter | None = None

    deadline = NEVER  # hides the compiled field, which holds only integers
    replica = _read_from_adapter("replica")
    silent = _read_from_adapter("silent")
    choose = _read_from_adapter("choose")
    departed = _read_from_adapter("departed")
    guests = _read_from_adapter("guests")

    receive = _run_on_adapter("receive")
    greet = _run_on_adapter("greet")
    request = _run_on_adapter("request")
    send = _run_on_adapter("send")
    send_digest = _run_on_adapter("send_digest")
    watch_roster = _run_on_adapter("watch_roster")
    is_stable = _run_on_adapter("is_stable")
    needs_peers = _run_on_adapter("needs_peers")

    def __init__(self, replica: Any, settings: GossipSettings) -> None:
        if type(self).has_replica == 0:
            self.settings = settings
            return
        self._core_adapter = Adapter(self, replica, settings)
        own = dict(vars(self))
        # A subclass may bypass this class, as in `Scuttlebutt.receive(self, ...)`.
        super().__init__(replica, settings)
        if IS_COMPILED:
            self._core_adapter.outbox = super().outbox
        # As plain Python, the base classes have just hidden members with their attributes.
        for name in [name for name in vars(self) if hasattr(type(self), name)]:
            del vars(self)[name]
        vars(self).update(own)

    def _core_adapt(self) -> Strategy:
        super()._core_adapt()
        adapter = adapter_of(self, "begin")
        adapter.connect()
        return adapter

    @property
    def outbox(self) -> Any:
        """The node's outgoing (peer, message) pairs. Without a replica, an ordinary attribute."""
        return self.__own_outbox if self._core_adapter is None else self._core_adapter.outbox

    @outbox.setter
    def outbox(self, outbox: Outbox) -> None:
        if self._core_adapter is None:
            self.__own_outbox = outbox
        elif isinstance(outbox, list):
            self._core_adapter.outbox = outbox
        else:
            raise _outbox_error(self, "was replaced")
