"""Implements the agent's side of an experiment.

Hundreds of agents may run on one machine, so this package avoids importing the simulator's
engine and priomon_results.
"""
