"""Renames machines, checks and heartbeats, together with everything that refers to them."""

from priomon_node.features import Command, Feature, Heading

FEATURE = Feature(
    commands=(Command("priomon_monitor.renaming.commands:rename", Heading.SET_UP),),
)
