"""Readers of the files that a scenario names: traces, graphs and latency matrices."""
