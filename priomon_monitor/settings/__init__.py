"""The cluster-wide settings. Those of a single agent are in `priomon_node.settings`."""

from priomon_node.features import Command, Feature, Heading

FEATURE = Feature(
    sections=("priomon_monitor.settings.section:SettingSection",),
    commands=(Command("priomon_monitor.settings.commands:settings", Heading.SET_UP, position=-1),),
)
