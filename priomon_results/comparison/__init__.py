"""Compares runs and sweeps. Each module imports only from those below it:

runs, sweeps        compare two groups of runs, or two sweeps, and present the result
agreement           whether two groups agree within the tolerances, which decides exit codes
groups, live_runs   which stored runs are compared
points              what got better or worse at each point of two sweeps
point_names         the label of each point
trade               what a difference gained, what it cost, and what may be chance
changes             everything in which two runs or sweeps differ
tolerances          the measures that are compared, and their tolerances
"""
