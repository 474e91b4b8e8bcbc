"""The history of all nodes' metrics and events, which every agent records for itself.

recorder, blocks      turn incoming updates into compact blocks
archive, salvage      store blocks in SQLite, and recover them from a damaged file
backfill              fills the time in which this agent was off or cut off
gaps, returns         fill the time in which another machine was unreachable
fetcher, transfer     copy blocks from a peer
timeline, last_run    turn events into a readable list, and detect crashes
leaving               set a previous cluster's history aside
service               runs these parts and answers queries
"""

from priomon_node.features import Command, Feature, Heading

FEATURE = Feature(
    commands=(Command("priomon_monitor.history.commands:history", Heading.OBSERVE),),
    findings="priomon_monitor.history.doctor:findings",
    leave_cluster="priomon_monitor.history.leaving:leave_while_stopped",
    status_rows=(("history", "priomon_monitor.history.doctor:status_rows"),),
)
