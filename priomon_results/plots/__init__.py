"""Plots of stored runs. chart.py defines charts as data, and run.py lists the plots."""
