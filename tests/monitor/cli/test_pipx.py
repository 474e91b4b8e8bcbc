"""pipx starts the command with `python -E`, which ignores PYTHONPATH."""

import os
import subprocess
import sys

import pytest


@pytest.mark.verify
def test_plugin_on_the_python_path_is_found(tmp_path):
    (tmp_path / "plugins").mkdir()
    (tmp_path / "plugins/pager.py").write_text("def page(target, message):\n    return 'ringing'\n")
    (tmp_path / "agent.yaml").touch(0o600)
    (tmp_path / "agent.yaml").write_text("notify: pager:page:on-call\n")
    command = [sys.executable, "-E", "-m", "priomon", "config", "--config", "agent.yaml"]
    environment = os.environ | {"PYTHONPATH": "plugins"}
    result = subprocess.run(
        command, cwd=tmp_path, env=environment, capture_output=True, check=False
    )
    assert result.returncode == 0, result.stderr
