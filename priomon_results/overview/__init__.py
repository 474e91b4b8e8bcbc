"""The short summary of a run, which the terminal, the report, notebooks and the live page show.

Each module imports only from those below it:

    run             sentences on the whole run: its conditions, warnings and details
    groups          the tables by group, and the nodes that lag most
    tables          the headlines of the run, and those of each metric
    faults, spikes  sentences on each fault and each spike
"""
