"""The cluster keys of a running agent, and the seal that encrypts its datagrams with them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from priomon_node.network.keys import Keyring, KeyringError
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import AgentSettings

if TYPE_CHECKING:
    from priomon_node.network.seal import Seal


class ClusterKeys:
    """The keys from the key file or the environment. Raises `KeyringError`.

    `keyring` and `seal` are None if the agent runs without a key.
    """

    def __init__(self, settings: AgentSettings, environment: Mapping[str, str], log: Log) -> None:
        self.keyring = Keyring.load(settings.key_file, environment)
        self.seal: Seal | None = None
        self._environment = environment
        if self.keyring is None:
            advice = (
                "anyone who can reach the port can read and forge data; "
                "create a key with `priomon keygen`"
            )
            log.warning("no key", advice=advice)
            return
        from priomon_node.network.seal import Seal  # slow to import

        if self.keyring.warning:
            log.warning("key file", reason=self.keyring.warning)
        self.seal = Seal(self.keyring, settings.cluster)

    def reload(self, settings: AgentSettings, check: Callable[[Keyring], None]) -> None:
        """Reread and `check` the keys, unless the agent runs without one. Raises `PriomonError`."""
        if self.seal is None:
            return
        keyring = Keyring.load(settings.key_file, self._environment)
        if keyring is None:
            raise KeyringError(
                "the new settings have no cluster key; to run without one, restart the agent"
            )
        check(keyring)
        self.seal.use(keyring, settings.cluster)
        self.keyring = keyring
