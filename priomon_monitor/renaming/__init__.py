"""Renames machines, checks and heartbeats, together with everything that refers to them.

Alerts that fire during a renaming end, and fire again under the new name. History from before a
renaming that has been forgotten (`MAX_RENAMES`) appears under the former name.
"""

from priomon_node.features import Command, Feature, Heading

FEATURE = Feature(
    commands=(Command("priomon_monitor.renaming.commands:rename", Heading.SET_UP),),
)
