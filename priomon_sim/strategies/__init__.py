"""Alternative strategies, failure detectors and filters, kept as baselines for comparison.

Real agents can run all of them except `demon`.
"""
