"""Computes each node's traffic after the warm-up, and the share of its data budget that it uses.

A rate counts only the time for which the node was running. A start costs as much as hours of
operation, so a monthly figure also leaves out the start of a node that joins later.
"""

from collections.abc import Iterable, Sequence
from statistics import fmean
from typing import Any, NamedTuple

from priomon_core.budget.data_budget import MONTH, send_interval
from priomon_results.measure.observer import Observer
from priomon_results.measure.warmup import Traffic, Window
from priomon_results.stats.quantiles import median

# To predict a month, a node must be measured for this many of its send intervals, and this long.
MIN_SEND_INTERVALS = 20
MIN_PREDICTION_SECONDS = 300
UNMETERED_KEY = "unmetered_bytes_per_node_per_second"  # only in runs with data budgets


class NodeRates(NamedTuple):
    """The traffic of one node. A rate is None if the node never ran after the warm-up."""

    uptime: float  # seconds after the warm-up
    sent: float | None  # B/s
    monthly_bytes: float | None  # as a data budget counts them
    budget_used: float | None  # percent; None without a budget
    start_bytes: int  # counted likewise, and left out of `monthly_bytes`
    billed_seconds: float  # the uptime on which `monthly_bytes` rests


def measure_node_rates(
    observer: Observer, warmup: Window | None, total: Traffic, now: int, budgets: Sequence[int]
) -> list[NodeRates]:
    """Return the rates of each node, given the `total` traffic up to `now` (ns).

    `budgets` has each node's bytes per month, or 0. It may be empty if no node has a budget.
    """
    tracker = observer.detection

    def seconds_after(window: Window | None, node: int) -> float:
        return tracker.uptime(node, window.end if window else 0, now) / 1e9

    rates = []
    for node, sent in enumerate((total.since(warmup.traffic) if warmup else total).bytes_sent):
        start = warmup
        if warmup and (joined := tracker.joined_at(node)):
            start = observer.windows.find_window(joined + warmup.end) or warmup
        start_bytes = start.traffic.billed_bytes(node) if start else 0
        uptime, billed_seconds = seconds_after(warmup, node), seconds_after(start, node)
        monthly = used = None
        if billed_seconds:
            monthly = (total.billed_bytes(node) - start_bytes) / billed_seconds * MONTH / 1e9
            used = 100 * monthly / budgets[node] if budgets and budgets[node] else None
        rate = sent / uptime if uptime else None
        rates.append(NodeRates(uptime, rate, monthly, used, start_bytes, billed_seconds))
    return rates


def average_traffic(rates: Iterable[NodeRates]) -> float | None:
    """Return the B/s that some nodes sent, weighed by their uptime, or None if none of them ran."""
    pairs = [(each.sent, each.uptime) for each in rates if each.sent is not None]
    return fmean([sent for sent, _ in pairs], [uptime for _, uptime in pairs]) if pairs else None


def summarise_budgets(
    rates: Sequence[NodeRates], budgets: Sequence[int], saving_times: Sequence[int]
) -> dict[str, Any]:
    """Return the keys `budget_used`, `budget_basis` and `UNMETERED_KEY` of a summary."""
    used = {
        node: each.budget_used for node, each in enumerate(rates) if each.budget_used is not None
    }
    if not used:
        return {"budget_used": None, "budget_basis": None}
    worst = max(used, key=used.__getitem__)
    interval = send_interval(budgets[worst], len(budgets), sum(map(bool, budgets))) / 1e9
    unmetered = [each for each, budget in zip(rates, budgets, strict=True) if not budget]
    saving = {"nodes": len(saving_times), "first_seconds": min(saving_times, default=0) / 1e9}
    return {
        UNMETERED_KEY: average_traffic(unmetered),
        "budget_used": {"p50": median([*used.values()]), "max": used[worst]},
        "budget_basis": {
            "start_bytes": max(rates[node].start_bytes for node in used),
            "seconds": rates[worst].billed_seconds,
            "needed_seconds": max(MIN_PREDICTION_SECONDS, MIN_SEND_INTERVALS * interval),
            **({"saving": saving} if saving_times else {}),
        },
    }
