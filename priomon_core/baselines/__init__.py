"""Alternatives to the default strategy, failure detector and filter, for comparison with them.

Agents and simulated nodes load a module only if a setting names it (see config.py).

    rumor       a strategy that pushes updates to random peers
    phi         a detector that suspects a node after an unusually long silence
    count       a detector that counts failed exchanges
    schedule    a filter that publishes every nth sample
"""
