"""Tokens from files and from keys: permissions, rotation and invalid files."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from priomon_node.network.keys import Key, Keyring, KeyringError, write_key
from priomon_node.network.tokens import (
    Holder,
    Permission,
    Tokens,
    derive_token,
    load_local_keys,
    read_token,
    sign_ticket,
)
from tests.support.secret_files import write_secret


def test_each_token_file_grants_its_permission(tmp_path: Path) -> None:
    reading = write_secret(tmp_path, "grafana # until May\n\n both\n", "reading")
    tokens = Tokens(reading, write_secret(tmp_path, "admin\nboth", "commanding"))
    assert tokens.permissions == {
        "grafana": Permission.READ,
        "both": Permission.COMMAND,
        "admin": Permission.COMMAND,
    }
    assert [tokens.permission_of(given) for given in ("grafana", "both", "admin", "admi", "")] == [
        Permission.READ,
        Permission.COMMAND,
        Permission.COMMAND,
        None,
        None,
    ]
    assert tokens.permission_of("nimda", lambda token: token[::-1]) is Permission.COMMAND
    assert read_token(reading) == "grafana"


def test_no_tokens_without_files_or_keys() -> None:
    assert Tokens().permissions == {}
    assert Tokens().permission_of("") is None


def test_tokens_are_derived_from_cluster_keys_if_there_are_no_token_files(tmp_path: Path) -> None:
    old, new = Key(bytes(32)), Key(bytes(31) + b"1")
    tokens = Tokens(load_keys=lambda: Keyring((new, old)))
    assert tokens.are_derived
    assert tokens.permissions == {
        derive_token(key, permission): permission for key in (old, new) for permission in Permission
    }
    assert len(tokens.permissions) == 4
    assert (
        derive_token(old, Permission.READ).replace("-", "").isalnum()
        and len(derive_token(old, Permission.READ)) == 19
    )
    files = Tokens(write_secret(tmp_path, "file"), load_keys=lambda: Keyring((new,)))
    assert (files.permissions, files.are_derived) == ({"file": Permission.READ}, False)


def test_token_is_rotated_by_reloading(tmp_path: Path) -> None:
    path = write_secret(tmp_path, "old")
    tokens = Tokens(path)
    for content, valid in (("old\nnew", {"old", "new"}), ("new", {"new"})):
        write_secret(tmp_path, content)
        tokens.load()
        assert tokens.permissions.keys() == valid


def test_failed_reload_keeps_the_old_tokens(tmp_path: Path) -> None:
    tokens = Tokens(write_secret(tmp_path, "old", "reading"), write_secret(tmp_path, "admin"))
    write_secret(tmp_path, "new", "reading")
    write_secret(tmp_path, "")
    with pytest.raises(KeyringError, match="found none"):
        tokens.load()
    assert tokens.permissions.keys() == {"old", "admin"}


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "token: expected one token per line, found none"),
        ("# none yet\n", "token: expected one token per line, found none"),
        ("one\ntwo tokens", "token:2: expected a token of ASCII characters without spaces"),
        ("é", "token:1: expected a token of ASCII characters without spaces"),
        ("a\0b", "token:1: expected a token of ASCII characters without spaces"),
    ],
)
def test_invalid_token_file_is_rejected(tmp_path: Path, content: str, message: str) -> None:
    with pytest.raises(KeyringError, match=message) as error:
        Tokens(write_secret(tmp_path, content))
    assert "two" not in str(error.value)


@pytest.mark.parametrize(("mode", "action"), [(0o640, "read"), (0o644, "read"), (0o666, "change")])
def test_file_that_others_can_use_is_refused(tmp_path: Path, mode: int, action: str) -> None:
    with pytest.raises(KeyringError, match=rf"others can {action} it \(mode {mode:04o}\); chmod"):
        Tokens(write_secret(tmp_path, "s3cret", mode=mode))


def test_readable_file_is_accepted_as_a_containers_secret_but_not_in_a_service(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_node.settings.secrets.is_on_read_only_mount", lambda _: True)
    file = write_secret(tmp_path, "s3cret", mode=0o444)
    assert Tokens(file).permissions == {"s3cret": Permission.READ}
    monkeypatch.setenv("STATE_DIRECTORY", "/var/lib/priomon")
    with pytest.raises(KeyringError, match=r"others can read it .* move it to /var/lib/priomon"):
        Tokens(file)


def test_missing_file_is_reported(tmp_path: Path) -> None:
    with pytest.raises(
        KeyringError, match=f"cannot read the token file {tmp_path / 'none'}: No such file"
    ):
        read_token(tmp_path / "none")


@pytest.mark.parametrize("variable", ["PRIOMON_KEY", "PRIOMON_KEYS"])
def test_key_variable_overrides_the_default_key_file(tmp_path: Path, variable: str) -> None:
    key = Key.generate()
    write_key(tmp_path / "cluster.key", Key.generate())
    environment = {
        "CONFIGURATION_DIRECTORY": str(tmp_path),
        "STATE_DIRECTORY": str(tmp_path),
        variable: key.text,
    }
    assert load_local_keys(environment) == (key,)


@pytest.mark.parametrize("has_file", [False, True])
def test_restart_does_not_revive_the_ticket_of_a_removed_token(
    tmp_path: Path, has_file: bool
) -> None:
    key = Key.generate()
    earlier = sign_ticket(key, time.time() - 60)
    tokens = Tokens(
        write_secret(tmp_path, "new") if has_file else None, None, lambda: Keyring((key,))
    )
    assert (tokens.read_ticket(earlier) is None) == has_file
    assert tokens.read_ticket(tokens.issue_ticket(Holder(Permission.READ)))
    assert tokens.read_ticket(sign_ticket(key))
