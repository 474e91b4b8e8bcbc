"""Finds out whether this agent has the whole configuration, before a request relies on that."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass

from starlette.exceptions import HTTPException

from priomon_core.alerting.freshness import Freshness
from priomon_monitor.configuration.service import Configuration
from priomon_node.agent import Agent
from priomon_node.cluster.shared_state import SharedState
from priomon_node.state.directory import STORES, StateDirectory

SYNC_TIMEOUT_SECONDS = 30
SYNC_POLL_SECONDS = 0.2
OUT_OF_DATE = (
    "its copy of the configuration may be out of date; use another agent, or run `priomon doctor`"
)


@dataclass(frozen=True)
class Completeness:
    """Tells whether an agent has received all of `configuration`, and can read it."""

    agent: Agent
    configuration: Configuration
    freshness: Freshness
    shared_state: SharedState
    state: StateDirectory

    @property
    def is_isolated(self) -> bool:
        """Whether the agent is cut off from most of the cluster."""
        return self.freshness.isolated_since is not None

    async def wait_until_in_sync(self, is_patient: bool = True) -> str:
        """Wait until the agent has had the chance to receive the configuration, if `is_patient`.

        Return "" if it has, and otherwise the reason, which continues the words "this agent".
        """
        with suppress(TimeoutError):
            async with asyncio.timeout(SYNC_TIMEOUT_SECONDS if is_patient else 0):
                while not self.freshness.is_in_sync(self.agent.now_ns()):
                    await asyncio.sleep(SYNC_POLL_SECONDS)
                return ""
        if self.is_isolated:
            return "cannot reach most of the cluster"
        return "is still synchronizing with the cluster"

    async def require_sync(self, risk: str = OUT_OF_DATE) -> None:
        """Wait until the agent is in sync, or raise a 503 that names the `risk` and its remedy."""
        if problem := await self.wait_until_in_sync():
            raise HTTPException(503, f"nothing was changed: this agent {problem}, so {risk}")

    def find_unreadable(self) -> list[str]:
        """Describe the parts of the configuration that the agent has, but cannot read."""
        counts = {
            entries.description: len(entries.unreadable())
            for entries in self.shared_state.encrypted
        }
        for section in self.configuration.plan().sections.values():
            counts |= section.count_unreadable()
        problems = [
            f"this agent cannot read {count} of the cluster's {description}"
            for description, count in counts.items()
            if count
        ]
        if not self.state.is_intact(STORES["config"]):
            problems.append(f"the state file {STORES['config'].name} is damaged or unreadable")
        return [f"{problem}; see `priomon doctor`" for problem in problems]
