"""The campaign's expected failures. Each has a row in docs/reference/failure-modes.md.

None of them excuses a late verdict, nor a false death at less than 20% loss.
"""

from tests.combinations.fleets import FleetCase
from tests.combinations.storms import StormCase

ALARMS = ("alarm", "polled alarm", "return", "polled return")
WRONG_DOWN = ("false alerts", "lost alerts")  # a false alert also lacks its all-clear


def find_limit(case, promise):
    """Return the known limit that explains a broken promise, or None."""
    if isinstance(case, StormCase):
        return None
    if case.loss == 20 and promise == "deaths":
        return "at 20% loss, a false death is a matter of chance"
    if isinstance(case, FleetCase):
        return None
    if (case.graph, case.fault, case.nat) == ("chain", "partition", True) and promise in WRONG_DOWN:
        return "a node behind NAT and two firewalls can keep a verdict from its time alone"
    if case.fault == "mute" and promise == "duplicates":
        return "a node that only receives cannot share its receipts"
    if case.budgets and case.period > 1 and promise in ALARMS:
        return "a metered node repairs in rounds"
    if case.fault == "degrade" and case.victim == "server" and promise == "alarm":
        return "the tree keeps a neighbour that loses most datagrams"
    return None
