"""Compares bare summaries, which tests can edit more easily than stored runs."""

from types import SimpleNamespace

from priomon_results.comparison.agreement import compare_groups


def compare_summaries(*groups):
    return compare_groups(
        *([SimpleNamespace(mode="sim", summary=each) for each in group] for group in groups)
    )
