"""Tells the cluster what this machine is and what runs on it. docs/health.md is the manual.

service.py       wires the parts together; start here
facts.py         reads the operating system, processor, boot time and pending reboots
publisher.py     runs the collectors of `priomon_node.inspection`, and publishes their results
tracker.py       decides which items are published, and which were already broken at first sight
busiest.py       finds the busiest processes, on request and during a CPU or memory alert
alert_source.py  raises alerts about the items of all machines
accepting.py     accepts known problems on behalf of the HTTP API
"""
