"""Stores, tabulates, plots, compares and reports the results of parameter sweeps."""
