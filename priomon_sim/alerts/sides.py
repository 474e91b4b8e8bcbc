"""Finds out which simulated nodes can really reach each other, directly or through others."""

from priomon_sim.engine.driver import Driver


def find_largest_side(driver: Driver) -> frozenset[int]:
    """Return the largest set of awake nodes that can form one tree.

    Of equal sides, the one with the smallest key counts, as it does for the nodes themselves.
    """
    awake = list(filter(driver.is_awake, range(len(driver.nodes))))
    awake.sort(key=lambda node: driver.nodes[node].replica.key)
    budgets = driver.traffic.budgets
    # A node with a data budget forwards nothing, unless it reaches no node without one.
    unseen, sides = set(awake), []
    for start in sorted(awake, key=lambda node: budgets[node] > 0):
        if start not in unseen:
            continue
        unseen.remove(start)
        side = [start]
        for node in side:
            if budgets[start] or not budgets[node]:
                found = {other for other in unseen if driver.links.can_talk(node, other)}
                unseen -= found
                side += found
        sides.append(frozenset(side))
    return max(sides, key=lambda side: (len(side), awake[0] in side), default=frozenset())
