"""Health checks for containers, systemd units, md RAID, ZFS, btrfs and disks.

Each source has a module with pure functions that parse and evaluate its data, and a `collect`
function that fetches the data through a `Host`. `runner.py` calls all collectors and handles their
failures.
"""
