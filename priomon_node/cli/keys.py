"""The `keygen` and `keys` subcommands, which create and list cluster keys."""

from __future__ import annotations

import json
import os
from pathlib import Path

import click

from priomon_node.cli import examples
from priomon_node.network.keys import Key, Keyring, write_key
from priomon_node.settings.default_paths import find_agent_paths
from priomon_node.settings.secrets import KEY_VARIABLES


@click.command(
    epilog=examples(
        "priomon keygen /etc/priomon/keys       # a new file that only its owner can read",
        "priomon keygen >> /etc/priomon/keys    # one more key, for rotation",
        "export PRIOMON_KEY=$(priomon keygen)",
    )
)
@click.argument("file", type=click.Path(path_type=Path), required=False)
@click.option(
    "--json", "as_json", is_flag=True, help="Print {id, file} or, without FILE, {id, key}."
)
def keygen(file: Path | None, as_json: bool) -> None:
    """Generate a cluster key.

    The key is written to FILE or to standard output. Every node needs the same one.
    """
    key = Key.generate()
    if file is not None:
        write_key(file, key)

    if as_json:
        details = {"key": key.text} if file is None else {"file": str(file)}
        click.echo(json.dumps({"id": key.name} | details))
    elif file is None:
        click.echo(key.text)
        click.echo(f"key {key.name}", err=True)
    else:
        click.echo(f"key {key.name} in {file}", err=True)


@click.command(epilog=examples("priomon keys", "priomon keys /etc/priomon/keys --json"))
@click.argument("file", type=click.Path(path_type=Path), required=False, envvar="PRIOMON_KEY_FILE")
@click.option(
    "--json", "as_json", is_flag=True, help="Print {keys: [{id, seals, where}], warning}."
)
def keys(file: Path | None, as_json: bool) -> None:
    """List the ids of cluster keys, without revealing the keys.

    The keys are read from FILE, PRIOMON_KEY_FILE, PRIOMON_KEY or PRIOMON_KEYS. Without these, it
    lists the keys of `priomon up`.

    The first key encrypts, and any key decrypts.

    To replace a key: add the new one last on every node, then move it first on every node, then
    remove the old one. After each step, run `priomon reload` on every node.
    """
    if file is None:
        default_file = find_agent_paths(os.environ).resolve_key_file(os.environ)
        if default_file and default_file.exists():
            file = default_file
    keyring = Keyring.load(file, os.environ)
    if keyring is None:
        raise click.ClickException(
            f"no keys: name a file, or set PRIOMON_KEY_FILE or {' or '.join(KEY_VARIABLES)}; "
            "`priomon keygen` creates a key"
        )

    primary = keyring.keys[0]
    if as_json:
        rows = [
            {"id": key.name, "seals": key is primary, "where": key.where} for key in keyring.keys
        ]
        click.echo(json.dumps({"keys": rows, "warning": keyring.warning}))
        return
    for key in keyring.keys:
        role = "encrypts and decrypts" if key is primary else "decrypts"
        click.echo(f"{key.name}  {role:<21}  {key.where}")
    if keyring.warning:
        click.echo(f"Warning: {keyring.warning}", err=True)
