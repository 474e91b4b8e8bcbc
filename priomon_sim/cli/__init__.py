"""The simulator's command line. The entry point is `main.main`.

Subcommands import the simulator only when they run, so that `--help` is fast and works without
the simulator's dependencies.
"""
