"""Shared checks: several machines probe a target, and a majority decides whether it is down."""

from priomon_node.features import Command, Feature, Heading

FEATURE = Feature(
    sections=("priomon_monitor.checks.section:CheckSection",),
    commands=(Command("priomon_monitor.checks.commands:check", Heading.ALERT),),
    show_sections="priomon_monitor.checks.show:sections",
    output_position=1,
)
