"""The node's command line as a whole; the verbs have tests of their own."""

import signal
import subprocess
import sys
from configparser import ConfigParser
from io import StringIO
from pathlib import Path

import pytest
from click.testing import CliRunner

from priomon_node.cli import main
from priomon_node.cli.run import _is_public


def test_every_verb_shows_an_example() -> None:
    for verb in main.commands:
        assert f"priomon {verb}" in CliRunner().invoke(main, [verb, "--help"]).stdout


def test_help_does_not_wait_for_psutil() -> None:
    program = "import sys, priomon_node.cli; print(*sys.modules)"
    loaded = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    ).stdout.split()
    assert "click" in loaded
    assert "psutil" not in loaded


def test_an_agent_that_is_bound_to_no_interface_goes_without_psutil() -> None:
    program = """if True:
        import sys, priomon_node.web.api
        from priomon_core.identity import Address
        from priomon_node.cli.run import _is_public
        from priomon_node.network.address import OwnAddress
        from priomon_node.data_usage import memory
        assert 5e6 < memory()[1] < memory()[0]
        _is_public()
        for host in ("0.0.0.0", "127.0.0.1"):
            OwnAddress(Address(host, 7946), print, print).find([Address("127.0.0.1", 7947)], "127.0.0.1")
        print(*sys.modules)"""
    loaded = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    ).stdout.split()
    assert "priomon_node.web.prometheus" in loaded
    assert "psutil" not in loaded


@pytest.mark.parametrize(("host", "is_public"), [("10.1.2.3", False), ("8.8.8.8", True)])
def test_a_machine_with_a_public_address_is_known(
    host: str, is_public: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    told = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 9.9.9.0\n        /24 link UNICAST\n"
    told += f"     |-- {host}\n        /32 link UNICAST\n        /32 host LOCAL\n"
    monkeypatch.setattr(Path, "open", lambda *_, **__: StringIO(told))
    assert _is_public() is is_public


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_the_tab_key_completes(shell: str) -> None:
    script = CliRunner().invoke(main, ["completion", shell]).stdout
    assert "_PRIOMON_COMPLETE" in script
    typed = {
        "_PRIOMON_COMPLETE": f"{shell}_complete",
        "COMP_WORDS": "priomon in",
        "COMP_CWORD": "1" if shell != "fish" else "in",
    }
    assert "invite" in CliRunner(env=typed).invoke(main, prog_name="priomon").stdout


@pytest.mark.parametrize("loading", ["click", "priomon_core.errors"])
@pytest.mark.parametrize(
    "command",
    ["priomon", "priomon-node", "priomon-sim", "-m priomon", "-m priomon_node", "-m priomon_sim"],
)
def test_ctrl_c_while_a_command_loads_prints_nothing(command: str, loading: str) -> None:
    setup = ConfigParser()
    setup.read(Path(__file__).parents[3] / "setup.cfg")
    scripts = dict(
        line.split(" = ")
        for line in setup["options.entry_points"]["console_scripts"].strip().splitlines()
    )
    start = (
        f"pkgutil.resolve_name({scripts[command]!r})()"
        if command in scripts
        else f"runpy.run_module({command[3:]!r}, {{}}, '__main__')"
    )
    program = f"""if True:
        import pkgutil, runpy, signal, sys
        sys.addaudithook(lambda event, about: event == "import" and about[0] == {loading!r} and signal.raise_signal(signal.SIGINT))
        {start}"""
    done = subprocess.run(
        [sys.executable, "-c", program, "--help"], capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (-signal.SIGINT, "")


def test_an_agent_without_a_key_goes_without_cryptography() -> None:
    program = """if True:
        import sys
        from tests.node.alerts.test_shared_config import Joined, VirtualLoop
        cluster = Joined(VirtualLoop())
        cluster.rings["n0"] = None
        cluster.start("n0")
        cluster.shared["n0"].set_rule({"rule": "memory_full", "above": 90})
        cluster.wait(300)
        print(*sys.modules)"""
    loaded = subprocess.run(
        [sys.executable, "-c", program],
        capture_output=True,
        text=True,
        check=True,
        cwd=Path(__file__).parents[3],
    )
    assert "cryptography" not in loaded.stdout.split()
