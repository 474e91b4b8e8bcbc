"""Tests that probes send the server name, and read the encodings, that a real server expects."""

import asyncio
import ssl
from functools import partial

import pytest

from priomon_node.probes.prober import Prober
from priomon_node.probes.result import Cause
from priomon_node.probes.tls import tls_context
from priomon_node.settings.conditions import parse_condition
from priomon_node.settings.http_options import HttpOptions
from priomon_node.settings.target import parse_target
from tests.support.sites import write_certificate
from tests.support.waiting import WAIT_SECONDS

TEXT = "Grüße für 5 €"
HOST_HEADER = (("Host", "app.test:8443"),)


def probe(url, **options):
    prober = Prober(parse_target(url), WAIT_SECONDS, HttpOptions(**options), False)
    return asyncio.run(prober.probe())


def choose_certificate(folder, connection, server_name, _):
    connection.site = server_name.removesuffix(".test")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / connection.site)
    connection.context = context


@pytest.fixture
def authority(tmp_path, monkeypatch):
    write_certificate(tmp_path / "root", days_left=900, lifetime_days=1000)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "root"))
    tls_context.cache_clear()
    yield tmp_path / "root"
    tls_context.cache_clear()


@pytest.mark.parametrize(
    ("trusted", "statuses", "cause", "watched"),
    [
        (["app"], {}, None, "app"),
        (["app", "proxy"], {}, None, "app"),
        (["proxy"], {}, None, "proxy"),
        (["app", "proxy"], {"app": 421}, None, "proxy"),
        (["app"], {"app": 502}, Cause.STATUS, "app"),
        (["proxy"], {"proxy": 502}, Cause.STATUS, "proxy"),
        ([], {}, Cause.CERTIFICATE, None),
    ],
)
def test_server_name_is_the_host_header_or_else_the_host_of_the_url(
    serve, hosts, authority, tmp_path, trusted, statuses, cause, watched
):
    expiries = {None: None}
    for name, days in (("app", 50), ("proxy", 60)):
        issuer = authority if name in trusted else None
        expiries[name] = write_certificate(tmp_path / name, days, 90, f"{name}.test", issuer)

    site = serve(lambda each: each.reply(statuses.get(each.connection.site, 200)), authority)
    site.context.sni_callback = partial(choose_certificate, tmp_path)
    hosts["proxy.test"] = ["127.0.0.1"]
    result = probe(f"https://proxy.test:{site.server_port}/", headers=HOST_HEADER)
    assert result.cause == cause
    assert (result.certificate and result.certificate.not_after) == expiries[watched]
    assert "app.test" not in str(result)  # the values of headers are secrets


@pytest.mark.parametrize(
    ("name", "days_left", "problem"),
    [("app.test", -1, "has expired"), ("app.test", 91, "is not valid yet"), ("other.test", -1, "")],
)
def test_valid_certificate_of_a_proxy_does_not_hide_an_expired_one_of_its_site(
    serve, hosts, authority, tmp_path, name, days_left, problem
):
    write_certificate(tmp_path / "app", days_left, 90, name, authority)
    write_certificate(tmp_path / "proxy", 60, 90, "proxy.test", authority)
    site = serve(lambda each: each.reply(200), authority)
    site.context.sni_callback = partial(choose_certificate, tmp_path)
    hosts["proxy.test"] = ["127.0.0.1"]
    result = probe(f"https://proxy.test:{site.server_port}/", headers=HOST_HEADER)
    assert result.reason.split(" for the Host header ")[-1] == problem


@pytest.mark.parametrize(
    ("charset", "body"),
    [
        ("", f"<p>{TEXT}".encode("utf-16")),
        ("utf-16", f"\ufeff<p>{TEXT}".encode("utf-16-be")),
        ("iso-8859-1", TEXT.encode("cp1252")),
        ("iso-8859-1", TEXT.encode()),
        ("", f'<title>{TEXT}</title><META charset="iso-8859-15">'.encode("iso-8859-15")),
        ("", f"<?xml version='1.0' encoding='windows-1250'?>{TEXT}".encode("cp1250")),
        ("zlib", TEXT.encode()),
    ],
)
def test_text_is_found_in_the_declared_character_set(serve, charset, body):
    content_type = f"text/html; charset={charset}" if charset else "text/html"
    site = serve(lambda request: request.reply(200, body, Content_Type=content_type))
    assert probe(site.url, contains=TEXT).cause is None
    assert probe(site.url, contains="Grüße für 6 €").cause == Cause.CONTENT


@pytest.mark.parametrize("actual", ["latin-1", "utf-8"])
def test_json_may_declare_latin_1(serve, actual):
    body, content_type = '{"a": "grün"}'.encode(actual), "application/json; charset=ISO-8859-1"
    site = serve(lambda request: request.reply(200, body, Content_Type=content_type))
    assert probe(site.url, expect=(parse_condition("a == grün"),)).cause is None


def test_brotli_is_read_or_else_named(serve, monkeypatch):
    body = pytest.importorskip("brotli").compress(TEXT.encode() * 50)
    site = serve(lambda request: request.reply(200, body, Content_Encoding="br"))
    assert probe(site.url, contains=TEXT * 3).cause is None
    monkeypatch.setattr("aiohttp.http_parser.HAS_BROTLI", False)
    assert "the compression br" in probe(site.url, contains=TEXT * 3).reason


@pytest.mark.parametrize(
    ("value", "found"), [("250", "queue was 250"), ('"secret"', ""), ("5", "")]
)
def test_failing_number_is_kept_apart_from_the_reason(serve, value, found):
    site = serve(lambda request: request.reply(200, f'{{"queue": {value}}}'.encode()))
    result = probe(site.url, expect=(parse_condition("queue < 100"),))
    assert result.found == found
    assert value not in result.reason.replace(site.address, "")
