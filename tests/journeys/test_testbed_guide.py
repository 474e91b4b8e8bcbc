"""The guide "Run on a testbed". Its hosts are namespaces, and scripts stand in for ssh and scp."""

import os
import signal
from contextlib import suppress
from pathlib import Path

import pytest

from tests.journeys.reader import ANY_VERDICT, ROOT, assert_compared, following, read_report, run
from tests.support.namespaces import on_one_switch
from tests.support.waiting import WAIT_SECONDS

pytestmark = pytest.mark.journeys

# Each takes the host as in the guide. All hosts share one home folder.
STAND_INS = {
    "ssh": 'host=$1; shift; cd home; exec ip netns exec "$(cat ../$host/namespace)" '
    'unshare --uts sh -c "hostname $host; $*"',
    "scp": 'exec cp -p "$2" "$3" home',
}


def test_from_three_hosts_to_a_plot(clone, monkeypatch):
    with (
        following("docs/guides/testbed.md") as commands,
        on_one_switch(clone, ["edge1", "edge2", "edge3", "laptop"]) as (*edges, laptop),
    ):
        commands.leave_out(r"(RUNS=0 )?(docker|kubectl) ")  # see tests/deploy
        Path("home").mkdir()
        Path("deploy").symlink_to(ROOT / "deploy")
        for edge in edges:
            Path(edge.name, "namespace").write_text(edge.namespace)
        for name, script in STAND_INS.items():
            Path("bin", name).write_text(f"#!/bin/sh\n{script}\n")
            Path("bin", name).chmod(0o755)
        monkeypatch.setenv("PATH", str(clone / "bin"), prepend=os.pathsep)

        try:
            for words in ("openssl", "keygen", "scp"):
                run(commands.take(words))
            assert run(commands.take("start")) == "edge1: started edge2: started edge3: started"
            cluster = laptop.start(
                commands.take("lab cluster").replace("edge", "10.0.0.")
            )  # no DNS
            output = "".join(cluster.communicate(timeout=WAIT_SECONDS))
            assert run(commands.take("stop")) == "edge1: stopped edge2: stopped edge3: stopped"
            assert not any(run(f"ip netns pids {edge.namespace}") for edge in edges)
        except BaseException:
            for path in clone.glob("home/*.pid"):
                with suppress(ProcessLookupError):
                    os.kill(int(path.read_text()), signal.SIGKILL)
            raise

    assert cluster.returncode in ANY_VERDICT, output
    assert "the network has round trips of " in output
    assert_compared(output, "live-alarms")
    assert "10.0.0.3:7946" in read_report(output)
    assert "live (real network)" in Path("results/live-alarms/compare/traffic.svg").read_text()
