"""How commands find the agent on their own machine."""

from pathlib import Path

import pytest

from priomon_core.errors import PriomonError
from priomon_node.network.tokens import load_local_keys
from priomon_node.settings import default_paths
from priomon_node.settings.default_paths import DEFAULT_URL, find_agent_paths, local_agent_url


@pytest.fixture(autouse=True)
def folders(tmp_path, monkeypatch):
    """Act as an ordinary user, with the configuration in user/ and the service's in system/."""
    monkeypatch.chdir(tmp_path)
    Path("user").mkdir()
    Path("system").mkdir()
    monkeypatch.setattr(default_paths, "is_root", lambda: False)
    monkeypatch.setattr(default_paths, "user_folders", lambda *_: (Path("user"), Path("state")))
    monkeypatch.setattr(default_paths, "SYSTEM_FOLDERS", (Path("system"), Path("state")))


@pytest.mark.parametrize(
    ("settings", "url"),
    [
        ("http: 10.0.0.1", "http://10.0.0.1:7947"),
        ("http: 0.0.0.0:8000", "http://127.0.0.1:8000"),
        ("http: '[fd00::1]:8000'", "http://[fd00::1]:8000"),
        ("http: 10.0.0.1\nperiod: never", "http://10.0.0.1:7947"),
        ("http: off", DEFAULT_URL),
        ("name: web-1", DEFAULT_URL),
    ],
)
def test_url_follows_the_settings_file(settings, url):
    Path("user/agent.yaml").write_text(settings, "utf-8")
    assert local_agent_url({}) == url


@pytest.mark.parametrize(
    ("environment", "url"),
    [
        ({"PRIOMON_CONFIG": "other.yaml"}, "http://10.0.0.2:7947"),
        ({"PRIOMON_CONFIG": "missing.yaml"}, DEFAULT_URL),
        ({"PRIOMON_CONFIG": "other.yaml", "PRIOMON_HTTP": "10.0.0.3"}, "http://10.0.0.3:7947"),
        ({"PRIOMON_HTTP": "10.0.0.3", "PRIOMON_URL": "https://web-4"}, "https://web-4"),
    ],
)
def test_variables_override_the_settings_file(environment, url):
    Path("user/agent.yaml").write_text("http: 10.0.0.1", "utf-8")
    Path("other.yaml").write_text("http: 10.0.0.2", "utf-8")
    assert local_agent_url(environment) == url


@pytest.mark.parametrize(
    ("settings", "environment", "file"),
    [
        ("key_file: my.key", {}, "user/my.key"),
        ("key_file: my.key", {"PRIOMON_CONFIG": "other.yaml"}, "other.key"),
        ("key_file: my.key", {"PRIOMON_KEY_FILE": "named.key"}, "named.key"),
        ("key_file: none", {}, "user/cluster.key"),
    ],
)
def test_key_file_follows_the_settings_file(settings, environment, file):
    Path("user/agent.yaml").write_text(settings, "utf-8")
    Path("other.yaml").write_text("key_file: other.key", "utf-8")
    assert find_agent_paths({}).resolve_key_file(environment).absolute() == Path(file).absolute()


def test_settings_of_the_service_apply_unless_the_user_has_an_agent():
    Path("system/agent.yaml").write_text("http: 10.0.0.1", "utf-8")
    assert local_agent_url({}) == "http://10.0.0.1:7947"
    Path("user/cluster.key").touch()
    assert local_agent_url({}) == DEFAULT_URL


@pytest.mark.parametrize(
    ("read", "settings", "file"),
    [
        (local_agent_url, "http: 8000", "agent.yaml:1"),
        (local_agent_url, "http: [a, b]", "agent.yaml:1"),
        (local_agent_url, "tags: {role: web", "agent.yaml:1"),
        (load_local_keys, "key_file: [a, b]", "agent.yaml:1"),
        (load_local_keys, "key_file: [", "agent.yaml:1"),
        (load_local_keys, "key_file: missing.key", "missing.key"),
        (load_local_keys, "name: web-1", "cluster.key"),
    ],
)
def test_unusable_file_is_named(read, settings, file):
    Path("user/agent.yaml").write_text(settings, "utf-8")
    Path("user/cluster.key").touch(0o600)
    with pytest.raises(PriomonError, match=file):
        read({})
