"""Decides which credentials a command or a Python program sends to which URL.

A token file is meant for the given URL. The passwords that derive from a key are not, because the
URL may be a mistake. They go only to a server that has proved itself, with the cluster's
certificate or with one that the system trusts.
"""

from __future__ import annotations

import os
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import urlsplit

from priomon_core.errors import PriomonError
from priomon_node.client import http_client
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.tokens import (
    Permission,
    derive_local_token,
    derive_token,
    find_token,
    load_local_keys,
)
from priomon_node.settings.values import is_loopback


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
    password = derive_token(key, permission)
    if url.startswith("https:"):
        return http_client.Client(url, password, ca_file, local_token=derive_local_token(key))
    return create_member_client(url, key, password)


def create_member_client(url: str, key: Key, token: str | None) -> http_client.Client:
    """Return a client that sends credentials to an http:// URL only if its server has `key`."""
    if _is_open_agent(url):
        return http_client.Client(url)
    return http_client.Client(url, token, local_token=derive_local_token(key), key=key)


def _is_open_agent(url: str) -> bool:
    """Return whether an agent without a key, which can prove nothing, runs at a loopback URL."""
    if is_loopback(urlsplit(url).hostname or ""):
        with suppress(PriomonError), closing(http_client.Client(url)) as client:
            return bool(client.request("GET", "/v1/status", "keys"))
    return False
