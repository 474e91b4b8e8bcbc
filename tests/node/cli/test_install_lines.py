"""The lines that install PrioMon elsewhere, for honest and for dishonest answers of the agent."""

import shlex
import subprocess
import sys
from hashlib import sha256
from types import SimpleNamespace

import pytest

from priomon_core.errors import PriomonError
from priomon_node.cli import install_lines, systemd
from priomon_node.installation.wheel import FILE_NAME

CHECKSUM = sha256(b"own files").hexdigest()
PATH = f"/install/00ff/{FILE_NAME}"
JOIN = "priomon join 10.0.0.1 abcd-efgh"


@pytest.fixture(autouse=True)
def machine(tmp_path, monkeypatch):
    monkeypatch.setattr(install_lines, "build_wheel", lambda: b"own files")
    monkeypatch.setattr(systemd, "UNIT_FILE", tmp_path / "priomon.service")


def compose(line=JOIN, url=f"http://10.0.0.1:7947{PATH}", checksum=CHECKSUM):
    invitation = {"line": line, "wheel": {"url": url, "sha256": checksum}}
    return install_lines.compose_install_lines(invitation)


@pytest.mark.parametrize(
    ("origin", "source"),
    [
        ("http://10.0.0.1:7947", f"http://10.0.0.1:7947{PATH}"),
        ("https://[fd00::1]:1", f"https://[fd00::1]:1{PATH}"),
        ("http://127.0.0.1:7947", f"file:///tmp/{FILE_NAME}"),
    ],
)
def test_every_source_has_the_checksum_and_another_way_to_get_the_wheel(origin, source):
    lines = compose("priomon join '[fd00::1]:7000' abcd", origin + PATH)
    for line in (lines.join, lines.upgrade):
        assert f"{source}#sha256={CHECKSUM}" in shlex.split(line)
    assert origin + PATH in lines.advice


@pytest.mark.verify
def test_pipx_gets_a_lasting_file_that_no_bad_download_replaces(tmp_path):
    home, served = tmp_path / "my home", tmp_path / FILE_NAME
    kept = home / ".local/share/priomon" / FILE_NAME
    (tmp_path / "python3").symlink_to(sys.executable)
    line = compose(url=f"http://127.0.0.1:7947{PATH}").upgrade
    line = line.replace(f"file:///tmp/{FILE_NAME}", served.as_uri())

    def paste(content):
        served.write_bytes(content)
        script = f'pipx() {{ printf "%s\\n" "$@"; }}; {line}'
        environment = {"HOME": str(home), "PATH": str(tmp_path)}
        return subprocess.run(script, shell=True, env=environment, capture_output=True, text=True)

    assert paste(b"own files").stdout.splitlines() == ["install", str(kept), "--force"]
    refused = paste(b"other files")
    assert (refused.returncode, refused.stdout) == (1, "")
    assert refused.stderr.startswith("wrong checksum")
    assert kept.read_bytes() == b"own files"


@pytest.mark.linux
def test_new_machine_gets_the_services_of_this_one(tmp_path, monkeypatch):
    root_service = SimpleNamespace(FLAG="inspect", unit_file=lambda: tmp_path / "root.service")
    monkeypatch.setattr(install_lines, "ROOT_SERVICES", [root_service])
    assert compose().join.endswith(JOIN)
    systemd.UNIT_FILE.touch()
    assert compose().join.endswith(f"{JOIN} --service")
    root_service.unit_file().touch()
    assert compose().join.endswith(f"{JOIN} --service --inspect")
    assert compose().upgrade.endswith("priomon up --service")


@pytest.mark.parametrize(
    "answer",
    [
        {"checksum": sha256(b"other files").hexdigest()},
        {"url": f"http://10.0.0.1/a.whl#sha256=0&{PATH}"},
        {"url": "git+http://10.0.0.1/priomon"},
        {"line": f"{JOIN}; true"},
        {"line": f"{JOIN}\ntrue"},
        {"line": "priomon join --config abcd"},
    ],
)
def test_agent_cannot_choose_what_the_line_runs(answer):
    with pytest.raises(PriomonError, match="the agent"):
        compose(**answer)
