"""Tells the cluster what this machine is and what runs on it. docs/guides/health.md is the manual.

service.py            wires the parts together; start here
facts.py              reads the operating system, processor, boot time and pending reboots
publisher.py          runs the collectors in inspection/, and publishes their results
required.py           reports required containers and services that are not running
tracker.py            decides which items are published, and which were broken at first sight
alert_source.py       raises alerts about the items of all machines
accepting.py          accepts known problems on behalf of the HTTP API
busiest.py            finds the busiest processes, on request and during a CPU or memory alert
containers.py         lists all containers with their CPU and memory, on request
container_history.py  keeps a week of that list
doctor.py, show.py    add to the output of these two subcommands
inspect_service.py    installs the root service
inspection/           reads containers, units, arrays and disks; the root service runs only this
"""

from priomon_node.features import Command, Feature, Heading

FEATURE = Feature(
    sections=("priomon_monitor.health.section:RequiredSection",),
    commands=(
        Command("priomon_monitor.health.commands.accept:accept", Heading.MONITOR),
        Command("priomon_monitor.health.commands.require:require", Heading.MONITOR),
        Command("priomon_monitor.health.commands.inspect:inspect", Heading.MAINTAIN),
    ),
    findings="priomon_monitor.health.doctor:findings",
    show_sections="priomon_monitor.health.show:sections",
    show_fields="priomon_monitor.health.show:fields",
    root_service="priomon_monitor.health.inspect_service",
)
