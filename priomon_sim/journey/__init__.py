"""Explains the delay of one change, by running its scenario again.

A first run finds the change (choice.py), and a second one records the datagrams that carry its
update (recorder.py). stages.py divides the delay, and words.py and chart.py present the result.
"""
