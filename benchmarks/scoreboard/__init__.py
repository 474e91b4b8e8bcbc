"""Says what got better and worse than in the last release; see `python -m benchmarks.scoreboard`.

cases.yaml    the cases, as a sweep
verdict.py    the measures, and how seeds screen and decide
builds.py     a commit or the checkout, compiled, with a cache of its runs
sweep.py      the script that runs the cases in such a build
"""
