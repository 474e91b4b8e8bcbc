"""Follows the values of a few nodes, from the machine to one other node, the *peer*.

    true  ->  skipped or published  ->  believed
      sampling and the filter     the network

log.py collects events during a simulated or live run, stages.py turns them into values over time,
and tables.py stores those within a size limit.
"""
