"""Puts a check's stored secrets back where its definition has ***.

The secrets are the URL's password and query, and the values of the headers. They are put back only
if the request still goes to the same place. Otherwise an admin could read them by pointing the
check at another server.
"""

from __future__ import annotations

from dataclasses import replace
from urllib.parse import urlsplit

from priomon_core.errors import FieldError
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_node.runtime.redaction import HIDDEN

_HOST = "host"  # the header that selects one of the sites behind a shared proxy


def restore_secrets(check: CheckDefinition, stored: CheckDefinition | None) -> CheckDefinition:
    """Return a check with each *** replaced by the secret in `stored`. Raises `FieldError`."""
    if urlsplit(check.target.url).query == HIDDEN:
        check = _restore_query(check, stored)
    if stored is not None and not _has_same_destination(check, stored):
        stored = None
    target = check.target
    if target.has_hidden_password:
        if stored is None or stored.target.without_password != target.text:
            raise FieldError("target", _describe_missing("password", check))
        target = stored.target
    known = {} if stored is None else _values_by_name(stored)
    headers = []
    for name, value in check.options.headers:
        if value == HIDDEN and name.lower() not in known:
            raise FieldError("headers", _describe_missing(f"value of {name}", check))
        headers.append((name, known[name.lower()] if value == HIDDEN else value))
    return replace(check, target=target, options=replace(check.options, headers=tuple(headers)))


def _restore_query(check: CheckDefinition, stored: CheckDefinition | None) -> CheckDefinition:
    target = check.target
    if not (
        stored and stored.target.public_text == target.public_text and _has_same_host(check, stored)
    ):
        raise FieldError("target", _describe_missing("query", check))
    url = target.url.replace(f"?{HIDDEN}", f"?{urlsplit(stored.target.url).query}", 1)
    return replace(check, target=replace(target, url=url))


def _has_same_destination(check: CheckDefinition, stored: CheckDefinition) -> bool:
    has_same_url = check.target.without_password == stored.target.without_password
    return has_same_url and _has_same_host(check, stored)


def _has_same_host(check: CheckDefinition, stored: CheckDefinition) -> bool:
    return _values_by_name(check).get(_HOST) in (HIDDEN, _values_by_name(stored).get(_HOST))


def _values_by_name(check: CheckDefinition) -> dict[str, str]:
    return {name.lower(): value for name, value in check.options.headers}


def _describe_missing(secret: str, check: CheckDefinition) -> str:
    return (
        f"*** stands for the stored {secret}, but the cluster has none for {check.name} with this "
        f"URL and Host header; give the {secret} again"
    )
