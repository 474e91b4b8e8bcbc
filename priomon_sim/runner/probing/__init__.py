"""Reads a running simulation, and feeds the measures of `priomon_results`."""
