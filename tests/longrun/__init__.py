"""A long-run test of alerting: months in the life of a cluster, in virtual time.

    python -m tests.longrun --days 9 --seed 1     every kind of event once
    python -m tests.longrun --days 180            the full size
    python -m tests.longrun --days 10 --checks    with shared checks and 5% packet loss

hosts.py runs the real agent on simulated hosts, scenario.py and checks.py generate what happens to
them, and judge.py compares the notifications that arrived with the delivery guarantees in
docs/alerts.md. The judge imports nothing from PrioMon.
"""
