"""Says why a machine saves data, and at what price, for the alert, `status` and `doctor`."""

from __future__ import annotations

from priomon_core.budget.data_budget import RESERVE_SHARE
from priomon_core.config import SECOND
from priomon_core.helpers.formatting import format_duration, format_names
from priomon_core.node import GossipNode
from priomon_core.relays import NAT_TIMEOUT_NS

CRASH_INTERVALS = 3  # a crash is noticed within about this many send intervals
MIN_TROUBLES = 5  # restarts and refutations, from which on a peer counts as the cause


def describe_saving(node: GossipNode, budget: int) -> str:
    """Return some sentences about a node that overspends its monthly `budget` (bytes)."""
    account, replica = node.account, node.replica
    is_gateway = replica.key in replica.gateways
    rest = "relaying" if is_gateway else "joining and finding paths"
    overspent = account.opening_balance - account.balance
    uses = {rest: overspent - account.uses.total(), **account.uses}
    use = max(uses, key=uses.__getitem__)
    sentences = [f"The largest part went to {use}."]
    if budget * RESERVE_SHARE - account.opening_balance > max(overspent, 0):
        sentences = ["Most was used before the agent's last start."]
    if is_gateway:
        sentences.append("It is the only path between some machines.")
    for name, count in account.troubles.most_common(1):
        if count >= MIN_TROUBLES:
            sentences.append(f"The machine {name} keeps restarting or failing to answer.")
    if minimal := account.list_minimal_peers():
        sentences.append(f"It can keep the budget only without {format_names(minimal)}.")
    elif node.detection and (level := account.choose_announced_level()):
        usual = CRASH_INTERVALS * replica.base_pace(replica.key) / SECOND
        sentences.append(
            f"It saves data, so its values are older, and its crash is noticed within about "
            f"{format_duration(usual * 2**level)} instead of {format_duration(usual)}."
        )
        if (sleep := node.detection.budgets.sleep) > NAT_TIMEOUT_NS:
            delay = format_duration(sleep / SECOND)
            sentences.append(f"Alarms reach the machines behind NAT up to {delay} later.")
    return " ".join(sentences)
