"""A long-run test of alerting: months in the life of a cluster, in virtual time.

    python -m tests.longrun --days 9 --seed 1     every kind of event once
    python -m tests.longrun --days 180            the full size

hosts.py runs the real agent on simulated hosts, scenario.py generates what happens to them, and
judge.py compares the notifications that arrived with the delivery guarantees in docs/alerts.md. The
judge imports nothing from PrioMon.
"""
