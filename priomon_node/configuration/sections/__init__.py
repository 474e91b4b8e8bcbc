"""The kinds of cluster-wide configuration. To add one, write a `Section` and list it here."""

from __future__ import annotations

from typing import Any

from priomon_node.configuration.section import Section
from priomon_node.configuration.sections.channels import ChannelSection
from priomon_node.configuration.sections.checks import CheckSection
from priomon_node.configuration.sections.heartbeats import HeartbeatSection
from priomon_node.configuration.sections.required import RequiredSection
from priomon_node.configuration.sections.rules import RuleSection
from priomon_node.configuration.sections.settings import SettingSection
from priomon_node.configuration.sections.silences import SilenceSection

SECTIONS: tuple[type[Section[Any]], ...] = (
    SettingSection,
    ChannelSection,
    RuleSection,
    CheckSection,
    HeartbeatSection,
    SilenceSection,
    RequiredSection,
)
"""In the order of an export."""
