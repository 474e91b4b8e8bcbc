"""Checks the address that an agent announces, and follows the host name in --advertise."""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import ip_address

from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_node.network.address import resolve
from priomon_node.network.peers import LOOKUP_INTERVAL_SECONDS, AgentView
from priomon_node.runtime.concurrency import sleep_until_tick
from priomon_node.runtime.logs import Log


def check_address(address: Address, has_key: bool) -> None:
    """Raise `PriomonError` if an agent must not gossip at this address."""
    if not has_key and ip_address(address.host).is_global:
        raise PriomonError(
            f"{address.host} is a public address, where an agent without a key can be abused "
            "to flood other hosts; create a key with `priomon keygen` and set --key-file"
        )


async def resolve_advertised(
    name: Address, check: Callable[[Address], None], current: Address | None = None
) -> Address:
    """Resolve the value of --advertise, keeping the `current` address if it is still valid."""
    address = await resolve(name, "--advertise", current)
    check(address)
    return address


async def track_advertised_name(
    name: Address, check: Callable[[Address], None], agent: Callable[[], AgentView], log: Log
) -> None:
    """Resolve the value of --advertise periodically, and announce any new address."""
    while True:
        await sleep_until_tick(LOOKUP_INTERVAL_SECONDS)
        try:
            address = await resolve_advertised(name, check, agent().identity.address)
            agent().set_address(address)
        except PriomonError as error:
            log.warning("own address not found", reason=str(error))
