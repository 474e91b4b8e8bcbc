"""Gives live runs one verdict, from their checkers and the comparison with their simulations."""

from collections.abc import Sequence
from typing import Literal, NamedTuple

from priomon_results.comparison.runs import Comparison
from priomon_results.schema import Run

Outcome = Literal["agrees", "differs", "inconclusive", "failed"]
OPENINGS: dict[Outcome, str] = {
    "agrees": "live and simulated agree; ",
    "differs": "live and simulated differ; ",
    "inconclusive": "",  # its reason begins with that word
    "failed": "failed, because an invariant was violated; ",
}


class Verdict(NamedTuple):
    """The outcome of live runs, and the reason for it."""

    outcome: Outcome
    reason: str

    def __str__(self) -> str:
        return OPENINGS[self.outcome] + self.reason


def judge_live_runs(runs: Sequence[Run], comparison: Comparison) -> Verdict:
    """Return the verdict on live runs. A violated invariant outweighs the comparison."""
    for run in runs:
        if (checks := run.summary.get("examination") or {}).get("finding"):
            return Verdict("failed", checks["verdict"])
    if comparison.inconclusive:
        return Verdict("inconclusive", comparison.verdict)
    return Verdict("agrees" if comparison.inside else "differs", comparison.verdict)
