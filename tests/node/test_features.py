"""A node that runs without the monitor."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from priomon_node.cli import main
from tests.support.agent_process import Running
from tests.support.waiting import until

WITHOUT_MONITOR = {"PYTHONPATH": str(Path(__file__).parents[1] / "support/without_monitor")}


@pytest.mark.verify
def test_bare_node_gossips_with_a_full_agent_and_detects_its_crash(tmp_path, request):
    full = Running(tmp_path, "full", environment={"PYTHONPATH": ""})
    request.addfinalizer(full.end)
    options = "--seeds", full.address, "--notify", "command:true"
    bare = Running(tmp_path, "bare", *options, environment=WITHOUT_MONITOR)
    request.addfinalizer(bare.end)

    until(lambda: 'priomon_node_memory_ratio{node="full"}' in bare.get_text("/metrics"))
    until(lambda: 'priomon_node_memory_ratio{node="bare"}' in full.get_text("/metrics"))
    assert "alerts" in full.get("/v1/alerts")
    assert bare.get("/v1/alerts")["error"].startswith("not found")
    assert "notify has no effect, because priomon_monitor is not installed" in bare.log

    full.process.kill()
    until(lambda: 'priomon_node_up{node="full"} 0' in bare.get_text("/metrics"))
    assert bare.get("/v1/status")["failing"] == []
    assert "the monitor is missing" not in bare.log


@pytest.mark.verify
def test_agent_that_has_lost_the_monitor_says_so_and_fails_doctor(tmp_path, request):
    options = "--state-dir", str(tmp_path / "state")
    full = Running(tmp_path, "web", *options, environment={"PYTHONPATH": ""})
    request.addfinalizer(full.end)
    full.complete("web")
    full.process.terminate()
    full.process.wait()
    bare = Running(tmp_path, "web", *options, environment=WITHOUT_MONITOR)
    request.addfinalizer(bare.end)

    doctor = CliRunner().invoke(main, ["doctor", "--url", f"http://127.0.0.1:{bare.http}"])
    assert doctor.exit_code == 1
    assert "priomon_monitor is missing" in doctor.output
    assert "priomon_monitor is missing" in bare.log
