"""Turns observations of a cluster into measures such as coverage, lag, traffic and detection time.

Start with observer.py, which drives the other modules, and summary.py, which collects their
results. docs/reference/measures.md defines the measures.
"""
