"""Decides which credentials a command or a Python program sends to which URL.

A token file, or a key file that the user names, is meant for the given URL. A key that was merely
found on this machine is not, because the URL may be a mistake. Its password goes only to a server
that has proved itself, with the cluster's certificate or with one that the system trusts.

This machine's own agent gets the local token instead, which is useless on other machines. That
needs no TLS, so it also works while the key file is newer than the agent's keys.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from priomon_core.errors import PriomonError
from priomon_node.client import http_client
from priomon_node.network.keys import Keyring
from priomon_node.network.tokens import (
    Permission,
    derive_local_token,
    derive_token,
    find_token,
    load_local_keys,
)
from priomon_node.settings.default_paths import configured_agent_url


def create_client(
    url: str,
    permission: Permission,
    token_file: Path | None = None,
    key_file: Path | None = None,
    ca_file: Path | None = None,
) -> http_client.Client:
    """Return a client for the agent at `url`. Raises `PriomonError` for an unusable file."""
    named = Keyring.load(key_file, {}) if key_file else None
    if named is None and (token := find_token(os.environ, token_file)):
        return http_client.Client(url, token, ca_file)
    keys = named.keys if named else load_local_keys(os.environ)
    if not keys:
        return http_client.Client(url, None, ca_file)

    key = keys[0]
    password, local_token = derive_token(key, permission), derive_local_token(key)
    if url.startswith("https:"):
        return http_client.Client(url, password, ca_file, local_token=local_token)
    if _is_own_agent(url):
        return http_client.Client(url, password if named else None, local_token=local_token)
    return http_client.Client(
        url, password, local_token=local_token, key=key, may_fall_back=bool(named)
    )


def _is_own_agent(url: str) -> bool:
    with suppress(PriomonError):
        own = configured_agent_url(os.environ)
        return url.rstrip("/") in (own, own.replace("//127.0.0.1:", "//localhost:"))
    return False
