"""Tests for HTTP, TCP and TLS probes, against real servers on loopback."""

import asyncio
import errno
import gzip
import select
import socket
import ssl
import threading
from contextlib import ExitStack
from threading import Event
from types import SimpleNamespace

import pytest

from priomon_node.platform import trust as system_trust
from priomon_node.probes import http
from priomon_node.probes.connector import describe_connection_error
from priomon_node.probes.prober import Prober
from priomon_node.probes.result import Cause, ProbeError
from priomon_node.settings.conditions import parse_condition
from priomon_node.settings.http_options import HttpOptions
from priomon_node.settings.target import parse_target
from tests.support.sites import write_certificate
from tests.support.waiting import WAIT_SECONDS, until

LOGIN = "Basic bW9uOnNAbcOp"  # mon:s@mé
linux_only = pytest.mark.linux(reason="needs Linux's loopback network")


def prober_for(text, use_proxy=False, timeout=WAIT_SECONDS, **options):
    return Prober(parse_target(text), timeout, HttpOptions(**options), use_proxy)


def probe(text, guard=None, **options):
    return asyncio.run(prober_for(text, **options).probe(guard))


def outcome(text, **options):
    return probe(text, **options)[:2]


def outcome_at_deadline(text, is_waiting, timeout=WAIT_SECONDS, **options):
    """Start a probe, and move the clock to its deadline once `is_waiting()` is true."""

    async def scenario():
        loop = asyncio.get_running_loop()
        probing = asyncio.create_task(prober_for(text, timeout=timeout, **options).probe())
        await asyncio.to_thread(until, is_waiting)
        now = loop.time
        loop.time = lambda: now() + timeout
        return await probing

    return asyncio.run(scenario())[:2]


def redirect_to(location):
    return lambda request: request.reply(302, Location=location)


def stream_forever(request):
    request.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
    for _ in range(10_000):
        request.wfile.write(b"x" * 10_000)
    request.hang()


PASSED = (None, "")

# Status and text


def test_request_names_priomon_as_its_user_agent(serve):
    site = serve()
    result = probe(site.url)
    assert result[:2] == PASSED
    assert result.seconds > 0
    assert site.requests[0].headers["User-Agent"] == "priomon"


def test_failure_reason_includes_the_unexpected_http_status(serve):
    site = serve(lambda request: request.reply(502))
    assert outcome(site.url) == (Cause.STATUS, f"{site.address} answered HTTP 502 Bad Gateway")
    assert outcome(site.url, status=(401, 502)) == PASSED
    assert probe(serve().url, status=(401,)).cause == Cause.STATUS


@pytest.mark.parametrize(
    ("body", "headers"),
    [
        (b"x" * 300_000 + "Grüße".encode(), {}),
        ("Grüße".encode("latin-1"), {"Content_Type": "text/html; charset=iso-8859-1"}),
        ("Grüße".encode(), {"Content_Type": "text/html; charset=nonsense"}),
        (gzip.compress("Grüße".encode()), {"Content_Encoding": "gzip"}),
    ],
    ids=["long", "latin-1", "unknown charset", "gzip"],
)
def test_expected_text_is_searched_in_the_body(serve, body, headers):
    site = serve(lambda request: request.reply(200, body, **headers))
    assert outcome(site.url, contains="Grüße") == PASSED
    reason = f"the response of {site.address} does not contain 'Basket'"
    assert outcome(site.url, contains="Basket") == (Cause.CONTENT, reason)


def test_text_with_decomposed_accents_matches_the_usual_spelling(serve):
    site = serve(lambda request: request.reply(body="für".encode()))
    assert outcome(site.url, contains="fu\u0308r") == (None, "")


def test_text_is_found_across_chunks(serve):
    def respond(request):
        request.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n" + b"x" * 700_000 + b"!")

    # The text is longer than any one read from a socket.
    assert outcome(serve(respond).url, contains="x" * 600_000 + "!") == PASSED


def test_endless_body_is_read_only_as_far_as_needed(serve):
    site = serve(stream_forever)
    assert outcome(site.url) == PASSED
    assert outcome(site.url, contains="xx") == PASSED
    assert probe(site.url, contains="y").reason.endswith("'y' in its first 1 MB")
    with pytest.raises(ProbeError, match="sent more than 100 bytes"):
        asyncio.run(prober_for(site.url).fetch(100))


@pytest.mark.parametrize(
    ("status", "body", "headers"),
    [
        (200, b"not gzip", {"Content_Encoding": "gzip"}),
        (204, b"", {"Content_Encoding": "gzip"}),
        (200, b"cut", {"Content_Length": 100}),
        (200, b"", {"Content_Security_Policy": "x" * 20_000}),
    ],
    ids=["broken gzip", "empty gzip", "cut body", "long header"],
)
def test_unusual_response_with_a_success_status_passes(serve, status, body, headers):
    assert outcome(serve(lambda request: request.reply(status, body, **headers)).url) == PASSED


@pytest.mark.parametrize(
    ("response", "reason"),
    [
        (b"", "closed the connection without an answer"),
        (b"SSH-2.0-secret\r\n\r\n", "did not answer with valid HTTP"),
        (
            b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut",
            "sent an incomplete or corrupt response",
        ),
    ],
)
def test_broken_response_fails_and_is_not_retried(serve, response, reason):
    site = serve(lambda request: request.wfile.write(response))
    assert outcome(site.url, contains="ok") == (Cause.PROTOCOL, f"{site.address} {reason}")
    assert len(site.requests) == 1


@pytest.mark.parametrize(
    "rest",
    [
        b"Content-Length: 2\r\n\r\nok\r\n<!-- cached -->",
        b"Content-Length: 2\r\nContent-Length: 2\r\n\r\nok",
        b"X-Frame-Options : DENY\r\nContent-Length: 2\r\n\r\nok",
    ],
    ids=["body too long", "length twice", "space before colon"],
)
def test_malformed_response_that_browsers_accept_is_judged_like_any_other(serve, rest):
    site = serve(lambda request: request.wfile.write(b"HTTP/1.1 200 OK\r\n" + rest))
    assert outcome(site.url) == outcome(site.url, contains="ok") == PASSED
    assert outcome(site.url, contains="Basket") != PASSED
    assert probe(site.url, status=(204,)).cause == Cause.STATUS
    assert len(site.requests) == 4


# URLs, logins and redirects


def test_credentials_in_the_url_are_sent_but_never_displayed(serve):
    site = serve(lambda request: request.reply(401))
    result = probe(f"http://mon:s%40mé@{site.address}/token")
    assert site.requests[0].headers["Authorization"] == LOGIN
    assert result.reason == f"{site.address} answered HTTP 401 Unauthorized"


def test_credentials_are_forwarded_only_on_same_origin_redirects(serve):
    other = serve()
    site = serve(lambda each: each.reply(302, Location="/next" if each.path == "/" else other.url))
    assert outcome(f"http://mon:s%40mé@{site.address}/") == PASSED
    logins = [request.headers["Authorization"] for request in site.requests + other.requests]
    assert logins == [LOGIN, LOGIN, None]


def test_headers_are_forwarded_only_on_same_origin_redirects(serve):
    other = serve()
    site = serve(lambda each: each.reply(302, Location="/next" if each.path == "/" else other.url))
    assert outcome(site.url, headers=(("X-Key", "s3cret"), ("user-agent", "mine"))) == PASSED
    sent = [
        (request.headers["X-Key"], request.headers.get_all("User-Agent"))
        for request in site.requests + other.requests
    ]
    assert sent == [("s3cret", ["mine"]), ("s3cret", ["mine"]), (None, ["priomon"])]


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        (b'\xef\xbb\xbf{"status": "ok", "jobs": 1, "name": "shop"}', ""),
        (b'{"status": "ok", "jobs": 1}', "does not contain 'shop'"),
        (b'{"status": "ok", "jobs": 42, "name": "shop"}', "fails jobs < 10"),
        (b"<h1>Log in</h1>", "is not JSON"),
        pytest.param(b"[" * 100_000, "is not JSON", id="deep"),
    ],
)
def test_json_response_must_meet_every_condition(serve, body, problem):
    site = serve(lambda request: request.reply(200, body))
    expect = parse_condition("status == ok"), parse_condition("jobs < 10")
    failed = Cause.CONTENT, f"the response of {site.address} {problem}"
    assert outcome(site.url, expect=expect, contains="shop") == (failed if problem else PASSED)


def test_cookies_are_kept_across_redirects_but_not_across_probes(serve):
    def respond(request):
        if request.headers["Cookie"] == "visit=a/b=":
            request.reply()
        else:
            request.reply(302, Location="/", Set_Cookie="visit=a/b=; Path=/")

    site = serve(respond)
    prober = prober_for(site.url)
    for _ in range(2):
        assert asyncio.run(prober.probe()).cause is None
    assert len(site.requests) == 4


@pytest.mark.parametrize(
    ("name", "encoded"),
    [("bücher.test", "xn--bcher-kva.test"), ("пример.test", "xn--e1afmkfd.test")],
)
def test_international_url_is_encoded(serve, hosts, name, encoded):
    site = serve()
    hosts[encoded] = ["127.0.0.1"]
    assert outcome(f"http://{name}:{site.server_port}/über uns?key=a%3Ab#top") == PASSED
    assert site.requests[0].headers["Host"] == f"{encoded}:{site.server_port}"
    assert site.requests[0].path == "/%C3%BCber%20uns?key=a%3Ab"


def test_redirect_to_another_host_is_reported_or_refused(serve, hosts):
    hosts["status.test"] = ["127.0.0.1"]
    elsewhere = f"status.test:{serve().server_port}"
    site = serve(redirect_to(f"http://{elsewhere}/secret"))
    result = probe(site.url)
    assert (result.cause, result.redirected_to) == (None, "status.test")
    reason = f"{site.address} answered HTTP 302 Found, a redirect to {elsewhere}"
    assert outcome(site.url, follow_redirects=False) == (Cause.REDIRECT, reason)
    assert probe(site.url, status=(302,)).redirected_to == ""


@pytest.mark.parametrize(
    ("location", "reason"),
    [
        ("/", "more than 10 times"),
        ("mailto:someone", "to an invalid URL"),
        ("http://[", "to an invalid URL"),
    ],
)
def test_bad_redirect_fails(serve, location, reason):
    site = serve(redirect_to(location))
    assert outcome(site.url) == (Cause.REDIRECT, f"{site.address} redirected {reason}")


# Names and connections


@pytest.mark.parametrize("form", ["http://{}/", "{}"])
def test_open_port_passes_and_closed_port_is_refused(serve, closed_port, form):
    assert outcome(form.format(serve().address)) == PASSED
    closed = f"127.0.0.1:{closed_port}"
    assert outcome(form.format(closed)) == (Cause.REFUSED, f"{closed} refused the connection")


@pytest.mark.parametrize("form", ["http://{}/", "{}:80", "ping:{}"])
def test_nonexistent_host_name_is_distinguished_from_resolver_failure(hosts, form):
    hosts["b.test"] = socket.gaierror(socket.EAI_AGAIN, "Try again")
    assert outcome(form.format("a.test")) == (Cause.UNKNOWN_HOST, "the name a.test does not exist")
    reason = "the lookup of b.test failed: Try again"
    assert outcome(form.format("b.test")) == (Cause.RESOLVER, reason)


@linux_only
@pytest.mark.parametrize("form", ["http://{}/", "{}"])
@pytest.mark.parametrize("drops_packets", [True, False], ids=["silent", "refused"])
def test_broken_ipv6_falls_back_to_ipv4(serve, hosts, form, drops_packets):
    port = serve().server_port
    hosts["blog.test"] = ["::1", "127.0.0.1"]
    with ExitStack() as stack:
        try:
            broken = stack.enter_context(socket.socket(socket.AF_INET6))
            broken.bind(("::1", port))
        except OSError:
            pytest.skip("needs IPv6 on loopback")
        if drops_packets:  # Linux ignores connection requests while the backlog is full
            broken.listen(0)
            stack.enter_context(socket.create_connection(("::1", port), WAIT_SECONDS))
            assert select.select([broken], [], [], WAIT_SECONDS)[0]
        result = probe(form.format(f"blog.test:{port}"))
    assert result.cause is None
    assert result.seconds < 100  # the kernel gives up after two minutes


def test_silent_server_fails_at_the_deadline(serve):
    site = serve(lambda request: request.hang())
    reason = f"{site.address} did not answer within {WAIT_SECONDS:g} s"
    assert outcome_at_deadline(site.url, lambda: site.requests) == (Cause.STALLED, reason)


@pytest.mark.parametrize("form", ["https://{}/", "tls:{}"])
def test_timeout_in_the_tls_handshake_names_that_step(form):
    with socket.create_server(("127.0.0.1", 0)) as server, ExitStack() as connections:
        server.settimeout(WAIT_SECONDS)
        address = f"127.0.0.1:{server.getsockname()[1]}"

        def receive_client_hello():
            connection = connections.enter_context(server.accept()[0])
            connection.settimeout(WAIT_SECONDS)
            return connection.recv(1)

        # asyncio has its own limit of 60 s for a handshake, which must not expire first.
        result = outcome_at_deadline(
            form.format(address), receive_client_hello, timeout=30, verify_tls=False
        )
    reason = f"{address} did not finish the TLS handshake within 30 s"
    assert result == (Cause.STALLED, reason)


@linux_only
def test_timeout_while_connecting_after_a_redirect_is_not_a_stall(serve, closed_port, monkeypatch):
    site = serve(redirect_to(f"https://127.0.0.1:{closed_port}/"))
    connect = asyncio.SelectorEventLoop.sock_connect
    is_connecting = threading.Event()

    async def hang_at_closed_port(loop, sock, address):
        if address[1] == closed_port:
            is_connecting.set()
            await asyncio.Event().wait()
        await connect(loop, sock, address)

    monkeypatch.setattr(asyncio.SelectorEventLoop, "sock_connect", hang_at_closed_port)
    reason = f"127.0.0.1:{closed_port} did not accept a connection within {WAIT_SECONDS:g} s"
    result = outcome_at_deadline(site.url, is_connecting.is_set, verify_tls=False)
    assert result == (Cause.TIMEOUT, reason)


def test_deadline_includes_reading_the_response_body(serve):
    def respond(request):
        request.reply(200, b"start", Content_Length=100)
        request.hang()

    site = serve(respond)
    assert outcome_at_deadline(site.url, lambda: site.requests, contains="end")[0] == Cause.STALLED


def test_deadline_includes_the_dns_lookup(monkeypatch):
    started, release = threading.Event(), threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: (started.set(), release.wait()))
    try:
        found = outcome_at_deadline("http://slow.test/", started.is_set)
    finally:
        release.set()
    assert found == (
        Cause.RESOLVER,
        f"the lookup of slow.test did not finish within {WAIT_SECONDS:g} s",
    )


def test_fallback_resolves_only_the_names_that_dns_does_not(serve, hosts):
    port = serve().server_port
    hosts["web"] = ["127.0.0.1"]
    members = {"db": "127.0.0.1", "web": "::1"}

    def cause_of(host, guard=None):
        prober = Prober(parse_target(f"{host}:{port}"), WAIT_SECONDS, fallback=members.get)
        return asyncio.run(prober.probe(guard)).cause

    assert [cause_of(host) for host in ("db", "web", "dv")] == [None, None, Cause.UNKNOWN_HOST]
    assert cause_of("db", lambda _: "forbidden") == Cause.BLOCKED


def test_member_is_reached_while_dns_does_not_answer(serve, monkeypatch):
    port, answered, look_up = serve().server_port, Event(), socket.getaddrinfo

    def hang_on_names(host, *arguments, **options):
        if host not in ("127.0.0.1", b"127.0.0.1"):
            assert answered.wait(2 * WAIT_SECONDS)
        return look_up("127.0.0.1", *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", hang_on_names)
    monkeypatch.setattr("priomon_node.probes.connector.MEMBER_LOOKUP_SECONDS", 0.01)
    # The probe starts, the lookup takes 500 s, and the connection 1 s.
    clock = SimpleNamespace(monotonic=iter([0, 0, 0, 500, 501]).__next__)
    monkeypatch.setattr("priomon_node.probes.connector.time", clock)
    monkeypatch.setattr("priomon_node.probes.prober.time", clock)
    prober = Prober(parse_target(f"db:{port}"), WAIT_SECONDS, fallback={"db": "127.0.0.1"}.get)
    result = asyncio.run(prober.probe(None))
    answered.set()
    assert (result.cause, result.seconds) == (None, 1)


# The address guard


@linux_only
@pytest.mark.parametrize("host", ["127.0.0.2", "inner.test", "[::ffff:127.0.0.2]"])
def test_address_guard_checks_the_address_of_every_redirect(serve, hosts, host):
    hosts["inner.test"] = ["127.0.0.2"]
    inner = serve(host="127.0.0.2")
    site = serve(redirect_to(f"http://{host}:{inner.server_port}/"))
    seen = []

    def guard(address):
        seen.append(str(address))
        return "it is private" if str(address) == "127.0.0.2" else None

    result = probe(site.url, guard)
    assert result.cause == Cause.BLOCKED
    assert result.reason.endswith("is not allowed: it is private")
    assert seen == ["127.0.0.1", "127.0.0.2"]
    assert not inner.requests


def test_address_guard_checks_tcp_probes(serve):
    result = probe(serve().address, lambda _: "it is private")
    assert result[:2] == (Cause.BLOCKED, "127.0.0.1 is not allowed: it is private")


# Proxies


def test_proxy_is_used_only_on_request_and_never_for_loopback(serve, hosts, monkeypatch):
    proxy, site = serve(), serve()
    hosts["localhost"] = hosts["shop.test"] = hosts["near.test"] = ["127.0.0.1"]
    monkeypatch.setenv("http_proxy", proxy.address)
    monkeypatch.setenv("no_proxy", "near.test")
    for host in ("127.0.0.1", "localhost", "near.test", "shop.test"):
        assert outcome(f"http://{host}:{site.server_port}/", use_proxy=True) == PASSED
    assert outcome(f"http://shop.test:{site.server_port}/") == PASSED
    assert [request.path for request in proxy.requests] == [f"http://shop.test:{site.server_port}/"]
    assert len(site.requests) == 4


def test_proxy_failure_is_attributed_to_the_proxy(serve, closed_port, monkeypatch):
    proxy = serve(lambda request: request.reply(403))
    for address, reason in (
        (proxy.address, "answered HTTP 403 Forbidden"),
        (f"127.0.0.1:{closed_port}", "refused the connection"),
    ):
        monkeypatch.setenv("https_proxy", f"http://mon:s%40m%C3%A9@{address}")
        expected = (Cause.PROXY, f"the proxy for shop.test {reason}")
        assert outcome("https://shop.test/", use_proxy=True) == expected
    assert proxy.requests[0].headers["Proxy-Authorization"].startswith("Basic ")


# TLS


@pytest.fixture
def trust(monkeypatch):
    """A function that makes probes trust a certificate file."""

    def trust_file(path):
        monkeypatch.setenv("SSL_CERT_FILE", str(path))
        http.tls_context.cache_clear()

    yield trust_file
    http.tls_context.cache_clear()


def test_self_signed_certificate_fails_unless_accepted(serve, tmp_path):
    expiry = write_certificate(tmp_path / "nas.pem")
    site = serve(certificate=tmp_path / "nas.pem")
    reason = f"the certificate of {site.address} is self-signed"
    assert outcome(site.url) == (Cause.CERTIFICATE, reason)
    result = probe(site.url, verify_tls=False)
    assert (result.cause, result.certificate.not_after) == (None, expiry)


def test_earliest_certificate_expiry_in_a_redirect_chain_is_reported(serve, trust, tmp_path):
    first, last, both = (tmp_path / f"{name}.pem" for name in ("first", "last", "both"))
    expiry = write_certificate(first, days_left=10)
    write_certificate(last, days_left=50)
    both.write_bytes(first.read_bytes() + last.read_bytes())
    trust(both)
    result = probe(serve(redirect_to(serve(certificate=last).url), first).url)
    assert result.cause is None
    assert result.certificate == ("127.0.0.1", expiry - 90 * 86_400, expiry, "")


@pytest.mark.parametrize(
    ("days_left", "host", "problem"),
    [(-1, "127.0.0.1", "has expired"), (9, "shop.test", "is for another name")],
)
def test_invalid_certificate_is_explained(serve, hosts, trust, tmp_path, days_left, host, problem):
    hosts["shop.test"] = ["127.0.0.1"]
    write_certificate(tmp_path / "shop.pem", days_left)
    trust(tmp_path / "shop.pem")
    peer = f"{host}:{serve(certificate=tmp_path / 'shop.pem').server_port}"
    assert outcome(f"https://{peer}") == (Cause.CERTIFICATE, f"the certificate of {peer} {problem}")


def test_https_through_a_proxy_reports_the_certificate(serve, tmp_path, monkeypatch):
    expiry = write_certificate(tmp_path / "shop.pem")
    site = serve(certificate=tmp_path / "shop.pem")

    def tunnel(request):
        with socket.create_connection(site.server_address, WAIT_SECONDS) as server:
            request.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            other_end = {server: request.connection, request.connection: server}
            while ready := select.select(list(other_end), [], [], WAIT_SECONDS)[0]:
                if not (data := ready[0].recv(65_536)):
                    return
                other_end[ready[0]].sendall(data)

    monkeypatch.setenv("https_proxy", serve(tunnel).url)
    result = probe("https://shop.test/", use_proxy=True, verify_tls=False)
    assert (result.cause, result.certificate.not_after) == (None, expiry)


def test_https_to_a_plain_http_port_reports_a_tls_handshake_failure():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(WAIT_SECONDS)

        def answer_in_plain_text():
            with server.accept()[0] as connection:
                connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
                while select.select([connection], [], [], WAIT_SECONDS)[0] and connection.recv(
                    4096
                ):
                    pass

        thread = threading.Thread(target=answer_in_plain_text)
        thread.start()
        result = probe(f"https://127.0.0.1:{server.getsockname()[1]}/")
        thread.join()
    assert result.cause == Cause.TLS
    assert result.reason.startswith("the TLS handshake with 127.0.0.1")


def test_tls_probe_reads_the_certificate_without_sending_a_request(serve, trust, tmp_path):
    expiry = write_certificate(tmp_path / "mail.pem")
    site = serve(certificate=tmp_path / "mail.pem")
    target = f"tls:{site.address}"
    self_signed = f"the certificate of {site.address} is self-signed"
    assert outcome(target) == (Cause.CERTIFICATE, self_signed)
    assert probe(target, verify_tls=False).certificate.not_after == expiry
    trust(tmp_path / "mail.pem")
    result = probe(target)
    assert (result.cause, result.certificate.not_after) == (None, expiry)
    assert not site.requests


def test_tls_probe_explains_why_it_fails(serve, trust, closed_port, tmp_path):
    write_certificate(tmp_path / "old.pem", days_left=-1)
    trust(tmp_path / "old.pem")
    address = serve(certificate=tmp_path / "old.pem").address
    expired = f"the certificate of {address} has expired"
    assert outcome(f"tls:{address}") == (Cause.CERTIFICATE, expired)
    assert probe(f"tls:127.0.0.1:{closed_port}").cause == Cause.REFUSED
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=lambda: listener.accept()[0].close(), daemon=True).start()
        assert probe(f"tls:127.0.0.1:{listener.getsockname()[1]}").cause == Cause.TLS


@pytest.mark.parametrize("form", ["http://{}/", "{}", "tls:{}"])
def test_forbidden_address_does_not_hide_the_failure_of_an_allowed_one(hosts, closed_port, form):
    hosts["shop.test"] = ["::1", "127.0.0.1"]

    def forbid_ipv6(address):
        return "forbidden" if address.version == 6 else None

    result = probe(form.format(f"shop.test:{closed_port}"), forbid_ipv6)
    assert (result.cause, result.addresses) == (Cause.REFUSED, ("127.0.0.1",))


def test_lack_of_file_descriptors_is_not_blamed_on_the_target():
    error = describe_connection_error("shop.test", OSError(errno.EMFILE, ""))
    assert error.cause.is_inconclusive


TLS_FORMS = pytest.mark.parametrize("form", ["https://{}/", "tls:{}"])


@TLS_FORMS
@pytest.mark.parametrize("expiring", ["root", "issuing"])
def test_authority_that_expires_first_is_reported(serve, trust, tmp_path, form, expiring):
    issuer = None
    for name in ("root", "issuing", "shop"):
        write_certificate(tmp_path / f"{name}.pem", 2 if name == expiring else 60, issuer=issuer)
        issuer = tmp_path / f"{name}.pem"
    trust(tmp_path / "root.pem")
    target = form.format(serve(certificate=tmp_path / "shop.pem").address)
    expected = f"the certificate of the authority '{expiring}' in the chain of 127.0.0.1 expires"
    assert probe(target).certificate.describe_expiry(0).startswith(expected)
    assert probe(target, verify_tls=False).certificate.authority == ""


@linux_only
@TLS_FORMS
def test_second_address_does_not_hide_an_expired_certificate(serve, hosts, trust, tmp_path, form):
    root, old, new = (tmp_path / f"{name}.pem" for name in ("root", "old", "new"))
    write_certificate(root)
    write_certificate(old, -1, host="shop.test", issuer=root)
    write_certificate(new, host="shop.test", issuer=root)
    trust(root)
    port = serve(certificate=old).server_port
    serve(certificate=new, host="127.0.0.2", port=port)
    hosts["shop.test"] = ["127.0.0.1", "127.0.0.2"]
    assert probe(form.format(f"shop.test:{port}")).cause == Cause.CERTIFICATE
    hosts["shop.test"] = ["127.0.0.3", "127.0.0.2"]  # the first refuses the connection
    assert outcome(form.format(f"shop.test:{port}")) == PASSED


@TLS_FORMS
@pytest.mark.filterwarnings("ignore:ssl.TLSVersion.TLSv1 is deprecated")
def test_old_tls_is_accepted_only_without_verification(serve, trust, tmp_path, form):
    write_certificate(tmp_path / "card.pem")
    trust(tmp_path / "card.pem")
    site = serve(certificate=tmp_path / "card.pem")
    site.context.minimum_version = site.context.maximum_version = ssl.TLSVersion.TLSv1
    site.context.set_ciphers("ECDHE-ECDSA-AES128-SHA:@SECLEVEL=0")
    assert outcome(form.format(site.address), verify_tls=False) == PASSED
    assert probe(form.format(site.address)).cause == Cause.TLS


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.linux(reason="the verifiers of other systems need a complete handshake")
def test_tls_probe_passes_if_the_server_wants_a_client_certificate(serve, trust, tmp_path, version):
    expiry = write_certificate(tmp_path / "index.pem")
    site = serve(certificate=tmp_path / "index.pem")
    site.context.maximum_version, site.context.verify_mode = version, ssl.CERT_REQUIRED
    assert probe(f"tls:{site.address}").cause == Cause.CERTIFICATE
    trust(tmp_path / "index.pem")
    result = probe(f"tls:{site.address}")
    assert (result.cause, result.certificate.not_after) == (None, expiry)
    assert outcome(site.url) != PASSED


def test_tls_probe_fails_if_the_server_aborts_before_its_certificate(serve, tmp_path):
    write_certificate(tmp_path / "index.pem")
    site = serve(certificate=tmp_path / "index.pem")
    site.context.maximum_version = ssl.TLSVersion.TLSv1_2
    site.context.set_ciphers("AES128-GCM-SHA256")  # needs an RSA key, which the server lacks
    assert probe(f"tls:{site.address}", verify_tls=False).cause == Cause.TLS


@TLS_FORMS
def test_probe_works_with_the_verifier_of_the_system(serve, trust, tmp_path, monkeypatch, form):
    monkeypatch.setattr(system_trust, "USES_SYSTEM_VERIFIER", True)
    expiry = write_certificate(tmp_path / "shop.pem")
    write_certificate(tmp_path / "other.pem")
    trust(tmp_path / "shop.pem")
    trusted, other = (serve(certificate=tmp_path / f"{name}.pem") for name in ("shop", "other"))
    assert probe(form.format(trusted.address)).certificate.not_after == expiry
    assert probe(form.format(other.address)).cause == Cause.CERTIFICATE
