"""Files of tokens: what each allows, rotation, and files that cannot be used."""

from __future__ import annotations

from pathlib import Path

import pytest

from priomon_node.network.keys import Key, Keyring, KeyringError, write_key
from priomon_node.network.tokens import Permission, Tokens, derive_token, find_token, read_token


def written(folder: Path, content: str | bytes, name: str = "token", mode: int = 0o600) -> Path:
    path = folder / name
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    path.chmod(mode)
    return path


def test_each_file_gives_its_right(tmp_path: Path) -> None:
    reading = written(tmp_path, "grafana # until May\n\n both\n", "reading")
    tokens = Tokens(reading, written(tmp_path, "admin\nboth", "commanding"))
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


def test_without_files_there_are_none() -> None:
    assert Tokens().permissions == {}
    assert Tokens().permission_of("") is None


def test_without_files_the_keys_make_them(tmp_path: Path) -> None:
    old, new = Key(bytes(32)), Key(bytes(31) + b"1")
    tokens = Tokens(load_keys=lambda: Keyring((new, old)))
    assert tokens.trusts_localhost
    assert tokens.permissions == {
        derive_token(key, right): right for key in (old, new) for right in Permission
    }
    assert len(tokens.permissions) == 4
    assert (
        derive_token(old, Permission.READ).replace("-", "").isalnum()
        and len(derive_token(old, Permission.READ)) == 19
    )
    files = Tokens(written(tmp_path, "file"), load_keys=lambda: Keyring((new,)))
    assert (files.permissions, files.trusts_localhost) == ({"file": Permission.READ}, False)


def test_a_token_is_replaced_without_a_restart(tmp_path: Path) -> None:
    path = written(tmp_path, "old")
    tokens = Tokens(path)
    for content, valid in (("old\nnew", {"old", "new"}), ("new", {"new"})):
        written(tmp_path, content)
        tokens.load()
        assert tokens.permissions.keys() == valid


def test_a_mistake_leaves_the_tokens_as_they_were(tmp_path: Path) -> None:
    tokens = Tokens(written(tmp_path, "old", "reading"), written(tmp_path, "admin"))
    written(tmp_path, "new", "reading")
    written(tmp_path, "")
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
def test_what_is_no_token_is_refused(tmp_path: Path, content: str, message: str) -> None:
    with pytest.raises(KeyringError, match=message) as error:
        Tokens(written(tmp_path, content))
    assert "two" not in str(error.value)


@pytest.mark.parametrize(("mode", "verb"), [(0o644, "read"), (0o664, "change")])
def test_a_file_made_with_the_usual_umask_is_warned_of(
    tmp_path: Path, mode: int, verb: str
) -> None:
    file = written(tmp_path, "s3cret", mode=mode)
    tokens = Tokens(file)
    assert tokens.permissions == {"s3cret": Permission.READ}
    advice = f"chmod 600 {file}, and make a new token if they may have"
    assert tokens.warnings == [f"others can {verb} {file} (mode {mode:04o}); {advice}"]


def test_a_file_that_everybody_can_change_is_refused(tmp_path: Path) -> None:
    with pytest.raises(KeyringError, match=r"others can change it \(mode 0666\); chmod 600"):
        Tokens(written(tmp_path, "s3cret", mode=0o666))


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(
        KeyringError, match=f"cannot read the token file {tmp_path / 'none'}: No such file"
    ):
        read_token(tmp_path / "none")


@pytest.mark.parametrize("variable", ["PRIOMON_KEY", "PRIOMON_KEYS"])
def test_a_key_in_a_variable_counts_before_that_of_the_machine(
    tmp_path: Path, variable: str
) -> None:
    key = Key.generate()
    write_key(tmp_path / "cluster.key", Key.generate())
    environment = {
        "CONFIGURATION_DIRECTORY": str(tmp_path),
        "STATE_DIRECTORY": str(tmp_path),
        variable: key.text,
    }
    assert find_token(environment, Permission.COMMAND) == derive_token(key, Permission.COMMAND)
