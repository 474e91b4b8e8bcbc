"""The check of an agent's secret files, before `up --service` installs anything."""

import re

import click
import pytest

from priomon_node.cli import systemd
from priomon_node.cli.service_setup import require_usable_secrets
from priomon_node.settings.agent import AgentSettings, load
from priomon_node.settings.secrets import KeyringError
from tests.support.certificates import Authority
from tests.support.secret_files import write_secret


@pytest.fixture
def state(tmp_path, monkeypatch):
    """Return the state directory of a service that has no drop-in."""
    folder = tmp_path / "state"
    folder.mkdir()
    for variable in ("CONFIGURATION_DIRECTORY", "STATE_DIRECTORY"):
        monkeypatch.setenv(variable, str(folder))
    monkeypatch.setattr(systemd, "has_systemd", lambda: True)
    monkeypatch.setattr(systemd, "UNIT_FILE", tmp_path / "priomon.service")
    return folder


def with_secret(setting, folder) -> AgentSettings:
    """Return settings in which `setting` names a private file in `folder`."""
    if setting == "http_tls_key":
        tls = Authority(folder)
        return AgentSettings(http_tls_certificate=tls.certificate, http_tls_key=tls.key)
    file = write_secret(folder, "ntfy:topic")
    value = f"file:{file}" if setting == "notify" else file
    return load({"name": "a", setting: value}, {})[0]


@pytest.mark.parametrize(
    "setting", ["http_token_file", "http_command_token_file", "http_tls_key", "notify"]
)
def test_service_needs_its_secrets_in_its_state_directory(state, setting):
    require_usable_secrets(with_secret(setting, state))
    advice = f"only in {re.escape(str(state))}; move it there"
    with pytest.raises(click.ClickException, match=advice):
        require_usable_secrets(with_secret(setting, state.parent))


def test_service_refuses_a_tls_key_that_others_can_read(state):
    settings = with_secret("http_tls_key", state)
    settings.http_tls_key.chmod(0o644)
    with pytest.raises(KeyringError, match="others can read it"):
        require_usable_secrets(settings)
