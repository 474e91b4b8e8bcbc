"""The section `settings`: the cluster-wide settings that have a value."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import NamedTuple

from priomon_core.errors import SettingError
from priomon_monitor.configuration.section import Fields, Section
from priomon_monitor.settings.definitions import CLUSTER_SETTINGS
from priomon_monitor.settings.store import ClusterSettings, redact_setting
from priomon_node.settings.fields import TEXT, Field, FieldTable


class Setting(NamedTuple):
    """A cluster-wide setting with its value."""

    name: str
    value: str


def _to_field(name: str) -> Field:
    setting = CLUSTER_SETTINGS[name]
    redact = partial(redact_setting, name) if setting.is_secret else None
    return Field(name, TEXT, setting.description, redact=redact)


class SettingSection(Section[Setting]):
    """Maps the name of each setting to its value."""

    key = "settings"
    position = 1
    noun = "setting"
    description = "The cluster-wide settings, as in `priomon settings`."
    fields = FieldTable(Field("value", TEXT, "The setting's value."))
    fixed_names = FieldTable(*map(_to_field, CLUSTER_SETTINGS))
    shorthand = "value"

    def __init__(self, settings: ClusterSettings) -> None:
        self._settings = settings

    def read(self) -> Iterable[Setting]:
        values = self._settings.read()
        return [Setting(name, value) for name, value in values.items() if value]

    def dump_redacted(self, item: Setting) -> Fields:
        return {"value": redact_setting(*item)}

    def parse(self, name: str, fields: Fields) -> Setting:
        try:
            value = self._settings.parse(name, fields.get("value"))
        except SettingError as error:
            raise SettingError(str(error).removeprefix(f"{name}: ")) from None
        if not value:
            raise SettingError("expected a value; to unset it, delete the line and use --prune")
        return Setting(name, value)

    def save(self, items: Sequence[Setting]) -> None:
        self._settings.change(dict(items))

    def remove(self, items: Sequence[Setting]) -> None:
        self._settings.change({name: "" for name, _ in items})

    def remove_unreadable(self, label: str) -> None:
        self._settings.change({label: ""})
