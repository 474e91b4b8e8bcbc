"""Tests which servers commands and peers trust with their credentials."""

import ssl
from contextlib import closing

import pytest

from priomon_node.client.headers import LOCAL_TOKEN_HEADER
from priomon_node.client.http_client import Client, ClientError, UntrustedError
from priomon_node.network import member_tls
from priomon_node.network.keys import Key, write_key
from priomon_node.network.tokens import Permission, Tokens, derive_token
from priomon_node.platform import trust
from priomon_node.web.tls import Certificate
from tests.support.member_tls import (
    agent_with,
    answer,
    ask_as_command,
    ask_as_peer,
    has_credentials,
    tokens_of,
)
from tests.support.secret_files import write_secret
from tests.support.sites import Site, write_certificate

OLD, NEW = Key(bytes(32)), Key(bytes(31) + b"1")


@pytest.fixture
def local_key(monkeypatch):
    monkeypatch.setenv("PRIOMON_KEY", OLD.text)


@pytest.mark.parametrize(
    ("asking", "serving"),
    [
        ((OLD,), (OLD, NEW)),
        ((OLD, NEW), (OLD,)),
        ((OLD, NEW), (NEW, OLD)),
        ((NEW, OLD), (OLD, NEW)),
        ((NEW,), (NEW, OLD)),
    ],
)
def test_members_use_tls_at_every_step_of_a_key_rotation(asking, serving):
    with agent_with(*serving) as url:
        assert ask_as_peer(url, *asking)["ok"]


def test_members_and_browsers_share_a_port_with_a_certificate_of_the_user(tmp_path):
    write_certificate(tmp_path / "own")
    with agent_with(OLD, certificate=Certificate(tmp_path / "own", tmp_path / "own")) as url:
        assert ask_as_peer(url, OLD)["ok"]
        password = derive_token(OLD, Permission.READ)
        with closing(Client(url.replace("http", "https"), password, tmp_path / "own")) as browser:
            assert browser.request("GET", "/", "ok")["ok"]


def test_certificate_is_loaded_from_a_file_on_windows(monkeypatch):
    monkeypatch.setattr(trust, "IS_WINDOWS", True)
    key = Key.generate()
    with agent_with(key) as url:
        assert ask_as_peer(url, key)["ok"]


@pytest.mark.parametrize("ask", [ask_as_command, lambda url: ask_as_peer(url, OLD)])
@pytest.mark.parametrize("has_certificate", [False, True])
def test_other_server_is_sent_no_secret(tmp_path, local_key, ask, has_certificate):
    write_certificate(tmp_path / "own", host=member_tls.server_name(OLD))
    with Site(answer, tmp_path / "own" if has_certificate else None) as site:
        with pytest.raises(UntrustedError, match="has not proved"):
            ask(site.url.replace("https", "http"))
        assert not any(map(has_credentials, site.requests))


def test_agent_of_another_cluster_is_sent_nothing(local_key):
    with agent_with(NEW) as url, pytest.raises(UntrustedError):
        ask_as_command(url)


def test_own_agent_must_prove_itself_even_after_a_change_of_key(local_key, monkeypatch):
    with Site(answer) as site:
        monkeypatch.setenv("PRIOMON_HTTP", site.url.removeprefix("http://"))
        with pytest.raises(UntrustedError):
            ask_as_command(site.url)
        assert not any(map(has_credentials, site.requests))
    monkeypatch.setattr(Tokens, "read_pending", lambda _: tokens_of(OLD))
    with agent_with(NEW) as url:
        monkeypatch.setenv("PRIOMON_HTTP", url.removeprefix("http://"))
        with pytest.raises(ClientError) as refused:
            ask_as_command(url)
    assert refused.value.status == 401  # it is connected, and may only ask for a reload


def test_user_with_a_key_reaches_a_local_agent_without_one(local_key):
    with Site(lambda request: request.reply(200, b'{"ok": true, "keys": []}')) as site:
        assert ask_as_command(site.url)["ok"]
        assert not any(map(has_credentials, site.requests))


def test_named_key_file_reaches_only_a_member(tmp_path):
    write_key(tmp_path / "key", OLD)
    with agent_with(OLD) as url, Site(answer) as proxy:
        assert ask_as_command(url, key_file=tmp_path / "key")["ok"]
        with pytest.raises(UntrustedError):
            ask_as_command(proxy.url, key_file=tmp_path / "key")
        assert not any(map(has_credentials, proxy.requests))


def test_token_file_is_sent_alone(tmp_path, local_key):
    token_file = write_secret(tmp_path, derive_token(OLD, Permission.READ))
    with agent_with(OLD) as url:
        assert LOCAL_TOKEN_HEADER not in ask_as_command(url, token_file=token_file)


def test_command_accepts_a_home_made_authority_with_the_defaults_of_python_3_13(
    tmp_path, monkeypatch
):
    def create_strict_context(create=ssl.create_default_context, **options):
        context = create(**options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", create_strict_context)
    write_certificate(tmp_path / "root")
    write_certificate(tmp_path / "agent", issuer=tmp_path / "root")
    with (
        Site(answer, tmp_path / "agent") as site,
        closing(Client(site.url, ca_file=tmp_path / "root")) as client,
    ):
        assert client.request("GET", "/", "ok") == {"ok": True}
