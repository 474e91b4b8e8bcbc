"""Strategies, detectors and filters that exist to compare with.

Agents can run them too, but for `demon`.
"""
