"""Decides which credentials a command or a Python program sends to which URL.

A token file, or a key file that the user names, is meant for the given URL. A key that was merely
found on this machine is not, because the URL may be a mistake. Its password goes only to a server
that has proved itself, with the cluster's certificate or with one that the system trusts.

This machine's own agent gets the local token instead, which is useless on other machines. If Linux
says that the right user listens at its port, that needs no TLS, so it is quicker.
"""

from __future__ import annotations

import os
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from socket import socket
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
from priomon_node.platform import tcp
from priomon_node.settings.default_paths import configured_agent_url, find_agent_paths
from priomon_node.settings.values import is_loopback

DYNAMIC_USERS = range(61184, 65520)  # the IDs that systemd gives to services, such as the agent's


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
        if named:
            return http_client.Client(url, password, local_token=local_token)
        return create_own_client(
            url, key, find_agent_paths(os.environ).resolve_key_file(os.environ)
        )
    if not named and _is_open_agent(url):
        return http_client.Client(url)
    return http_client.Client(
        url, password, local_token=local_token, key=key, may_fall_back=bool(named)
    )


def create_own_client(
    url: str, key: Key, key_file: Path | None, token: str | None = None
) -> http_client.Client:
    """Return a client for this machine's agent at an http:// URL."""
    is_trusted = partial(_is_trusted, key_file)
    return http_client.Client(
        url, token, local_token=derive_local_token(key), key=key, is_trusted=is_trusted
    )


def _is_trusted(key_file: Path | None, connection: socket) -> bool:
    """Return whether a server is local, and run by root, a service, us or the key's owner."""
    host, port, *_ = connection.getpeername()
    if not (is_loopback(host) or host == connection.getsockname()[0]):
        return False
    users = tcp.find_listening_users(port)
    if not users:
        return False
    trusted = {0, os.geteuid(), *([key_file.stat().st_uid] if key_file else [])}
    return all(user in trusted or user in DYNAMIC_USERS for user in users)


def _is_open_agent(url: str) -> bool:
    """Return whether an agent without a key, which can prove nothing, runs at a loopback URL."""
    if is_loopback(urlsplit(url).hostname or ""):
        with suppress(PriomonError), closing(http_client.Client(url)) as client:
            return bool(client.request("GET", "/v1/status", "keys"))
    return False


def _is_own_agent(url: str) -> bool:
    with suppress(PriomonError):
        own = configured_agent_url(os.environ)
        return url.rstrip("/") in (own, own.replace("//127.0.0.1:", "//localhost:"))
    return False
