"""The section `channels`: the cluster-wide notification channels.

A channel's address is a secret, so a document identifies a channel by its id instead. That is a
hash for a channel that was added with `priomon alerts notify`, and may be any name.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from priomon_core.errors import FieldError, SettingError
from priomon_monitor.alerts.shared_store import KEY_PREFIX, SHAREABLE_CHANNELS, SharedStore
from priomon_monitor.configuration.section import Fields, Section
from priomon_node.runtime.redaction import HIDDEN
from priomon_node.settings.channels import Channel, check_channel_name
from priomon_node.settings.fields import TEXT, Field, FieldTable, to_raw_value
from priomon_node.settings.filters import FILTER_FIELDS, AlertFilter
from priomon_node.settings.quiet_hours import QUIET_HOURS, parse_quiet_hours
from priomon_node.settings.values import RawValue, parse_text


class NamedChannel(NamedTuple):
    """A channel with its id."""

    name: str
    channel: Channel


def _redact_address(channel: Channel) -> str:
    """Return a channel's type and server, such as ntfy:*** or https://chat.example/***."""
    kind_and_host = str(channel).split(" ")
    if len(kind_and_host) == 1:
        return f"{channel.name}:{HIDDEN}"
    scheme = channel.line.partition("://")[0]
    return f"{scheme}://{kind_and_host[1]}/{HIDDEN}"


class ChannelSection(Section[NamedChannel]):
    """Maps the id of each channel to its address and filter."""

    key = "channels"
    position = 2
    noun = "channel"
    description = "The notification channels, each under a name of your choice."
    fields = FieldTable(
        Field(
            "address",
            TEXT,
            "The destination, such as ntfy:TOPIC or a webhook's URL.",
            redact=_redact_address,
            attribute="channel",
        ),
        *FILTER_FIELDS.values(),
        QUIET_HOURS,
    )
    shorthand = "address"
    required_fields = (("address",),)
    subject_fields = ("subjects",)

    def __init__(self, store: SharedStore) -> None:
        self._store = store

    def read(self) -> Iterable[NamedChannel]:
        shared = self._store
        shared.apply()
        return [
            NamedChannel(key.removeprefix(KEY_PREFIX), channel)
            for key, channel in shared.channels.items()
        ]

    def dump(self, item: NamedChannel) -> Fields:
        channel = item.channel
        hours = {"quiet_hours": str(channel.quiet_hours)} if channel.quiet_hours else {}
        return {"address": channel.line, **channel.filter.to_json(), **hours}

    def parse(self, name: str, fields: Fields) -> NamedChannel:
        check_channel_name(name)
        if "address" not in fields:
            raise SettingError("expected an address, such as ntfy:TOPIC")
        stored = dict(self.read()).get(name)
        try:
            channel = self._parse_address(to_raw_value(fields["address"]), stored)
        except SettingError as error:
            raise FieldError("address", str(error).removeprefix("address: ")) from None
        conditions = {key: value for key, value in fields.items() if key != "address"}
        hours = parse_quiet_hours(conditions.pop("quiet_hours", None))
        channel = replace(channel, filter=AlertFilter.from_json(conditions), quiet_hours=hours)
        self._store.validate_channel(KEY_PREFIX + name, channel)
        return NamedChannel(name, channel)

    def _parse_address(self, raw: RawValue, stored: Channel | None) -> Channel:
        address = parse_text(raw)
        if stored is not None and address in (stored.line, _redact_address(stored)):
            return stored
        if HIDDEN in address:
            raise SettingError(
                f"{HIDDEN} stands for a stored address, but the cluster has no channel with this "
                "name and server; write the whole address in its place"
            )
        kind, _, destination = address.partition(":")
        if kind not in SHAREABLE_CHANNELS or not destination:  # the message must not repeat it
            kinds = ", ".join(f"{each}:" for each in SHAREABLE_CHANNELS)
            raise SettingError(f"expected an address that starts with one of {kinds}")
        channel = self._store.check_address(address)
        # A channel that gets a new name keeps its receipts.
        return next((each for _, each in self.read() if each == channel), channel)

    def find_conflicts(
        self, item: NamedChannel, others: Iterable[NamedChannel]
    ) -> Iterator[FieldError]:
        for other in others:
            if other.channel == item.channel:
                yield FieldError("address", f"the channel {other.name} has the same address")

    def find_replaced(self, items: Sequence[NamedChannel]) -> Iterable[NamedChannel]:
        """Return the channels that a document lists under another name."""
        channels = {item.channel for item in items}
        return [existing for existing in self.read() if existing.channel in channels]

    def save(self, items: Sequence[NamedChannel]) -> None:
        self._store.store_channels({KEY_PREFIX + name: each for name, each in items})

    def remove(self, items: Sequence[NamedChannel]) -> None:
        self._store.remove_channels(channel for _, channel in items)

    def without_subject(self, item: NamedChannel, name: str) -> NamedChannel:
        channel = item.channel
        subjects = tuple(each for each in channel.filter.subjects if each != name)
        if not subjects:  # an empty filter passes everything, and the address may exist only here
            raise SettingError(
                f"the channel {channel.given_name or channel} gets only the alerts of {name}; "
                "edit or remove that channel first"
            )
        narrower = channel.filter._replace(subjects=subjects)
        return item._replace(channel=replace(channel, filter=narrower))

    def list_expected_names(self, item: NamedChannel) -> list[str]:
        """Return nothing, because a subject may also be a container or a file system."""
        return []
