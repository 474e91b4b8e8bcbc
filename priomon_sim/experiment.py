"""The published import path of `execute`, which is defined in runner/experiment.py."""

from priomon_sim.runner.experiment import execute

__all__ = ["execute"]
