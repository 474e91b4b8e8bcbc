"""Applies changed settings to a running agent. An invalid file is logged and changes nothing."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import fields
from typing import NamedTuple

from priomon_core.errors import PriomonError
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import AgentSettings, to_json_value
from priomon_node.settings.values import collect_warnings


class ReloadStep(NamedTuple):
    """One step of a reload: a function that applies new settings, and the settings that it covers.

    A step that only rereads files has no `setting_names`. If `apply` raises `PriomonError`, it must
    have changed nothing.
    """

    apply: Callable[[AgentSettings], object]
    setting_names: Collection[str] = ()


class Reloader:
    """Reloads the settings of an agent that started with `settings`.

    `notify` sends state changes to the service manager; see `ServiceManager.notify`.
    """

    def __init__(
        self,
        settings: AgentSettings,
        read_settings: Callable[[], AgentSettings],
        log: Log,
        notify: Callable[..., None],
    ) -> None:
        self.latest = settings
        """The settings that were last read successfully."""
        self.errors: list[str] = []
        self.warnings: list[str] = []
        self.restart_needed: list[str] = []
        """The names of changed settings that a reload cannot apply."""
        self._initial = settings
        self._read_settings = read_settings
        self._log = log
        self._notify = notify

    def reload(self, steps: Sequence[ReloadStep]) -> list[str]:
        """Reread the settings, pass them to each step, and return any error messages."""
        self._notify("RELOADING=1", f"MONOTONIC_USEC={time.monotonic_ns() // 1000}")
        self.errors, self.warnings = [], []
        try:
            self.latest = collect_warnings(self._read_settings, self.warnings.append)
        except PriomonError as error:
            self.errors.append(str(error))
        if self.warnings:
            self._log.warning("look at the settings", reason="; ".join(self.warnings))
        for step in steps:
            try:
                step.apply(self.latest)
            except PriomonError as error:
                self.errors.append(str(error))
        for message in self.errors:
            advice = "the previous version stays in use; fix the error and reload again"
            self._log.error("not reloaded", reason=message, advice=advice)
        reloadable = {name for step in steps for name in step.setting_names}
        changed = _changed_settings(self._initial, self.latest)
        self.restart_needed = [name for name in changed if name not in reloadable]
        if self.restart_needed:
            self._log.warning("settings wait for a restart", names=", ".join(self.restart_needed))
        if not self.errors:
            self._log.info("reloaded")
        self._notify("READY=1")
        return self.errors

    def describe_problems(self) -> list[str]:
        """Return a warning for each error of the last reload, as a restart would fail on it too."""
        return [
            f"The settings cannot be reloaded: {'; '.join(message.splitlines())}."
            for message in self.errors
        ]


def _changed_settings(old: AgentSettings, new: AgentSettings) -> list[str]:
    """Return the names of the settings whose values differ."""
    names = [field.name for field in fields(old)]
    return [
        name
        for name in names
        if to_json_value(getattr(old, name)) != to_json_value(getattr(new, name))
    ]
