"""The campaign's expected failures. Each has a row in docs/reference/failure-modes.md.

None of them excuses a false death or a late verdict.
"""

from tests.combinations.fleets import FleetCase
from tests.combinations.storms import StormCase

ALARMS = ("alarm", "polled alarm", "return", "polled return")
DURING_FAULT = ("alarm", "polled alarm", "spending")  # the promises that are measured then
WRONG_DOWN = ("false alerts", "lost alerts")  # a false alert also lacks its all-clear
UNSTEADY_FAULTS = ("churn", "degrade", "starve", "flap")


def find_limit(case, promise):
    """Return the known limit that explains a broken promise, or None."""
    if isinstance(case, StormCase | FleetCase):
        return None
    if (case.graph, case.fault, case.nat) == ("chain", "partition", True) and promise in WRONG_DOWN:
        return "a node behind NAT and two firewalls can keep a verdict from its time alone"
    if case.fault == "mute" and promise in ("false alerts", "duplicates"):
        return "a node that only receives passes its roll calls, and cannot share its receipts"
    if case.fault in ("churn", "degrade") and promise == "own spending":
        return "a metered node overspends if it keeps restarting, or loses most datagrams"
    may_lose_hub = case.graph in ("star", "hub") and case.victim == "server"
    if case.budgets and may_lose_hub and promise in DURING_FAULT:
        return "a metered node keeps searching while its only hub is down"
    if case.budgets and case.fault in UNSTEADY_FAULTS and promise == "spending":
        return "an unsteady peer makes a metered node overspend"
    if (case.fault, case.graph, case.period, promise) == ("deaf", "ring", 60, "spending"):
        return "a deaf server on a ring makes a metered node overspend at a long period"
    if (case.graph, case.victim, case.period, promise) == ("vlans", "server", 60, "spending"):
        return "a metered node pays for learning of a firewall when it loses its parent"
    if case.budgets and case.period > 1 and promise in ALARMS:
        return "a metered node repairs in rounds"
    if case.fault == "degrade" and case.victim == "server" and promise == "alarm":
        return "the tree keeps a neighbour that loses most datagrams"
    return None
