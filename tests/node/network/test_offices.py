"""Tests for outbound-only machines, with real agents behind NAT routers."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.offices import NAMES, OFFICES, accusations, offices


@pytest.mark.verify
def test_machines_in_two_offices_and_a_server_discover_each_other(tmp_path: Path) -> None:
    with offices(tmp_path) as machines:
        shown = machines[0].nodes()
        assert {(shown[name]["address"], shown[name]["behind"]) for name in OFFICES[0]} == {
            (f"192.168.1.{i}:7946", "203.0.113.7") for i in range(1, 6)
        }
        assert machines[1].nodes()["server"]["behind"] is None
        assert {machine.name for machine in machines} == {*NAMES}
        # A busy machine causes suspicions, so test_nat.py counts those in virtual time.
        assert [line for line in accusations(tmp_path) if "node died" in line] == []
