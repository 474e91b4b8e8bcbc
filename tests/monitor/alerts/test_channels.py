"""Tests the built-in channels against local servers: what arrives and how failures are shown."""

import asyncio
import json
import smtplib
import socket
import socketserver
import ssl
import subprocess
import sys
from base64 import b64encode
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from unittest.mock import Mock

import pytest

from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.message import compose_message, make_test_part
from priomon_monitor.alerts.delivery.providers.command import command
from priomon_monitor.alerts.delivery.providers.mail import mail
from priomon_monitor.alerts.delivery.providers.web import alertmanager, ntfy, ping, webhook
from priomon_monitor.alerts.delivery.subprocess_transport import SubprocessTransport
from priomon_node.settings.channels import Channel
from tests.support.certificates import Authority
from tests.support.waiting import until
from tests.support.webhook_server import serving

DOWN = {
    "rule": "down",
    "node": "web-3",
    "severity": "critical",
    "state": "firing",
    "title": "web-3 is down",
    "text": "web-3 is down. 4 machines could not reach it.",
    "since_unix_seconds": 1.7e9,
}
MESSAGE = compose_message([DOWN], "lab", "web-1", "http://10.0.0.1:7947")


def send(line, message=MESSAGE, is_current=lambda: True):
    """Send a message as an agent does, in a subprocess."""
    return asyncio.run(SubprocessTransport().send(Channel.parse(line), message, is_current))


def time_left(alert):
    return datetime.fromisoformat(alert["endsAt"]) - datetime.now(UTC)


def test_webhook_gets_the_message_as_json_with_basic_authentication(hook):
    assert send(f"http://ann:pass%40word@{hook.address}/alerts") == "200 OK thanks"
    ((path, headers, body),) = hook.requests
    assert (path, body) == ("/alerts", MESSAGE)
    assert headers["Authorization"] == "Basic YW5uOnBhc3NAd29yZA=="


def test_sender_accepts_the_request_of_an_agent_that_started_before_the_upgrade(hook):
    arguments = "-c", "from priomon_monitor.alerts.delivery.send import main; main()"
    place = "priomon_monitor.alerts.delivery.providers.web:webhook"
    request = {"place": place, "target": f"http://{hook.address}/", "message": MESSAGE}
    pipe = subprocess.PIPE
    with subprocess.Popen(
        [sys.executable, *arguments], stdin=pipe, stdout=pipe, text=True
    ) as child:
        print(json.dumps(request), file=child.stdin, flush=True)
        result = json.loads(child.stdout.readline())
        del result["summary"], result["warning"]
        assert result == {"answer": "200 OK thanks"}
    assert hook.bodies == [MESSAGE]


def test_sender_does_not_import_from_the_current_folder(hook, tmp_path, monkeypatch):
    (tmp_path / "json.py").write_text("raise SystemExit('imported from the current folder')")
    monkeypatch.setattr(sys, "path", [folder for folder in sys.path if folder])
    monkeypatch.chdir(tmp_path)
    assert send(f"http://{hook.address}/") == "200 OK thanks"


def test_summary_leaves_out_what_the_server_or_program_said(hook):
    assert send(f"http://{hook.address}/").summary == "200 OK"
    for line, summary in [
        (f"http://{hook.address}/301", "127.0.0.1 answered 301 Moved Permanently"),
        ("command:sh -c 'echo thanks; exit 3'", "sh exited with code 3"),
        ("builtins:getattr:thanks", "the channel raised TypeError"),
    ]:
        with pytest.raises(ChannelError) as caught:
            send(line)
        assert caught.value.summary == summary != str(caught.value)


def test_ntfy_gets_title_text_and_priority(hook):
    send(f"ntfy:http://:tk_secret@{hook.address}/my-topic")
    resolved = DOWN | {"state": "resolved", "title": "web-3 is back"}
    ntfy(f"http://{hook.address}/my-topic", compose_message([resolved], "lab", "web-1", ""))
    (path, headers, alert), (_, _, resolution) = hook.requests
    assert (path, headers["Authorization"]) == ("/", "Bearer tk_secret")
    assert alert == {
        "topic": "my-topic",
        "title": "web-3 is down",
        "message": "4 machines could not reach it.",
        "priority": 5,
        "tags": ["rotating_light"],
        "click": "http://10.0.0.1:7947/#machine=web-3",
    }
    assert (resolution["title"], resolution["priority"]) == ("web-3 is back", 2)


def test_ntfy_text_is_cut_at_a_whole_line_and_sent_as_utf8(hook):
    advice = "Ruf das Rechenzentrum an. " * 12
    texts = [f"größte-maschine-{number:02}.example.org is down. {advice}" for number in range(30)]
    message = compose_message([DOWN | {"text": text} for text in texts], "lab", "web-1", "")
    ntfy(f"http://{hook.address}/topic", message)
    ((_, headers, body),) = hook.requests
    *lines, last = body["message"].split("\n")
    assert lines == texts[: len(lines)]
    assert last == f"And {30 - len(lines)} more."
    size = len(body["message"].encode())
    assert size <= 4000 < size + len(f"\n{texts[0]}".encode())
    assert int(headers["Content-Length"]) < 4500  # a JSON escape would take six bytes per umlaut


def test_alertmanager_gets_labels_and_an_end_time_five_minutes_ahead(hook):
    send(f"alertmanager:http://{hook.address}/")
    ((path, _, (alert,)),) = hook.requests
    assert path == "/api/v2/alerts"
    labels = {"alertname": "down", "node": "web-3", "severity": "critical", "cluster": "lab"}
    assert alert["labels"] == labels
    assert alert["annotations"] == {"summary": DOWN["text"]}
    assert alert["startsAt"] == "2023-11-14T22:13:20+00:00"
    assert timedelta(minutes=4) < time_left(alert) <= timedelta(minutes=5)


@pytest.mark.parametrize(("rule", "is_active"), [("cluster_down", True), ("down", False)])
def test_alertmanager_gets_a_past_outage_of_the_cluster_as_an_active_alert(hook, rule, is_active):
    part = DOWN | {"rule": rule, "state": "resolved", "was_missed": True}
    alertmanager(f"http://{hook.address}/", compose_message([part], "lab", "web-1", ""))
    ((alert,),) = hook.bodies
    assert (time_left(alert) > timedelta()) == is_active


def test_watchdog_url_that_the_service_does_not_know_is_a_failure(hook):
    assert ping(f"http://{hook.address}/known", MESSAGE).summary == "200 OK"
    with pytest.raises(ChannelError) as caught:
        ping(f"http://{hook.address}/typo", MESSAGE)
    assert "not found" in caught.value.summary


def test_alertmanager_gets_the_time_of_the_message_and_not_that_of_the_system(hook):
    alertmanager(f"http://{hook.address}/", MESSAGE | {"unix_seconds": 1.7e9 + 60})
    ((alert,),) = hook.bodies
    assert alert["endsAt"] == "2023-11-14T22:19:20+00:00"


def test_alertmanager_gets_a_test_message_as_a_firing_alert(hook):
    message = compose_message([make_test_part("web-1")], "lab", "web-1", "")
    alertmanager(f"http://{hook.address}/", message)
    ((alert,),) = hook.bodies
    assert time_left(alert) > timedelta(minutes=4)


@pytest.mark.parametrize(
    ("header", "seconds"), [("3600", 3600), ("Fri, 31 Dec 2100 23:59:59 GMT", 1e9), ("soon", 0)]
)
def test_retry_after_header_sets_the_retry_delay_of_the_channel_error(hook, header, seconds):
    hook.retry_after = header
    with pytest.raises(ChannelError, match=r"127\.0\.0\.1 answered 429 Too Many") as caught:
        send(f"http://{hook.address}/429")
    assert seconds <= caught.value.seconds <= 3 * seconds


def test_outdated_message_is_not_sent_after_connecting(hook):
    with pytest.raises(ChannelError, match="out of date") as caught:
        send(f"http://{hook.address}/", is_current=lambda: False)
    assert caught.value.is_outdated
    assert not hook.requests


@pytest.mark.verify
def test_apprise_sends_to_a_known_service_and_rejects_an_unknown_one(hook):
    assert send(f"apprise:json://{hook.address}/") == "sent through Apprise"
    assert hook.bodies[0]["title"] == "web-3 is down"
    with pytest.raises(ChannelError, match="Unparseable URL"):
        send("apprise:nosuch://x")


@pytest.mark.verify
def test_apprise_counts_as_sent_if_one_of_its_services_fails(hook):
    answer = send(f"apprise:json://{hook.address}/500 json://{hook.address}/")
    assert answer.warning == "Apprise reached only 1 of 2 services"


@pytest.mark.parametrize(
    ("status", "reason"),
    [
        (500, "500 Internal Server Error thanks"),
        (301, "301 Moved Permanently thanks; the URL has moved to https://example.org/***"),
    ],
)
def test_webhook_error_includes_the_server_response(hook, status, reason):
    with pytest.raises(OSError, match="answered") as caught:
        webhook(f"http://{hook.address}/{status}", MESSAGE)
    assert str(caught.value) == f"127.0.0.1 answered {reason}"


def test_refused_connection_is_reported_as_an_unreachable_server():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))  # but it does not listen
        with pytest.raises(ChannelError, match=r"127\.0\.0\.1: Connection refused") as caught:
            send(f"http://127.0.0.1:{closed.getsockname()[1]}/")
    assert caught.value.is_silent


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("command:false", "false exited with code 1"),
        ("command:/no/such/program", "No such file or directory: '/no/such/program'"),
        ("json:no_such_function:x", "has no attribute 'no_such_function'"),
    ],
)
def test_failing_command_or_function_raises_an_error_with_the_cause(line, reason):
    with pytest.raises(ChannelError, match=reason):
        send(line)


def test_command_gets_json_and_variables_but_not_the_cluster_key(tmp_path, monkeypatch):
    monkeypatch.setenv("PRIOMON_KEY", "secret")
    script = tmp_path / "my script.sh"
    script.write_text(
        f'#!/bin/sh\ncat > "{tmp_path}/$1"\necho "$ALERT_STATE: $ALERT_TITLE$PRIOMON_KEY"\n'
    )
    script.chmod(0o700)
    assert send(f"command:'{script}' message.json") == "firing: web-3 is down"
    assert json.loads((tmp_path / "message.json").read_text()) == MESSAGE


def test_custom_channel_function_receives_its_target_and_may_print_to_stdout(tmp_path, monkeypatch):
    (tmp_path / "pager.py").write_text(
        "def page(target, message):\n"
        "    print('noise')\n"
        "    return target + ': ' + message['title']\n"
    )
    monkeypatch.syspath_prepend(tmp_path)
    answer = send("pager:page:on-call")
    assert (answer, answer.summary) == ("on-call: web-3 is down", "sent")


SMTP_REPLIES = {
    b"EHLO": b"250-here\r\n250 AUTH PLAIN\r\n",
    b"AUTH": b"235 welcome\r\n",
    b"QUIT": b"221 bye\r\n",
}


class SmtpHandler(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 here\r\n")
        while line := self.rfile.readline():
            command = line[:4].upper()
            self.server.lines.append(line)
            if command == b"DATA":
                self.wfile.write(b"354 go on\r\n")
                while (line := self.rfile.readline()) != b".\r\n":
                    self.server.lines.append(line)
                if not self.server.confirms:
                    self.rfile.readline()  # wait until the client hangs up
                    return
            if command == b"RCPT" and b"<left@" in line:
                self.wfile.write(b"550 no such user\r\n")
                continue
            self.wfile.write(self.server.replies.get(command, b"250 ok\r\n"))
            if command == b"STAR":
                self.start_tls()
            if command == b"QUIT":
                return

    def start_tls(self):
        self.finish()
        self.request = self.server.tls.wrap_socket(self.request, server_side=True)
        self.setup()

    def finish(self):
        super().finish()
        if isinstance(self.request, ssl.SSLSocket):
            self.request.close()


class SmtpServer(socketserver.ThreadingTCPServer):
    """A minimal mail server that records the `lines` it receives."""

    def __init__(self, confirms=True):
        super().__init__(("127.0.0.1", 0), SmtpHandler)
        self.confirms = confirms
        self.replies = dict(SMTP_REPLIES)
        self.lines = []

    def offer_starttls(self, authority):
        self.tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.tls.load_cert_chain(authority.certificate, authority.key)
        self.replies[b"EHLO"] = b"250-here\r\n250-STARTTLS\r\n250 AUTH PLAIN\r\n"
        self.replies[b"STAR"] = b"220 go on\r\n"

    @property
    def transcript(self):
        return b"".join(self.lines).decode()


@pytest.mark.parametrize(
    ("user", "host", "sender"),
    [
        ("ann%40example.org@", "web-1", "ann@example.org"),
        ("", "web-1.example.net", "priomon@web-1.example.net"),
        ("", "web-1", "bob@example.org"),
    ],
)
def test_mail_sender_address_has_a_fully_qualified_domain(monkeypatch, user, host, sender):
    monkeypatch.setattr("socket.getfqdn", lambda name="": host)
    server = SmtpServer()
    with serving(server) as port:
        mail(f"smtp://{user}127.0.0.1:{port}/?to=bob@example.org", MESSAGE)
    assert f"mail from:<{sender}>" in server.transcript.lower()


def test_mail_counts_as_sent_with_a_warning_if_one_recipient_is_refused():
    server = SmtpServer()
    with serving(server) as port:
        answer = send(f"smtp://127.0.0.1:{port}/?to=ann@example.org&to=left@example.org")
    assert "Subject: web-3 is down\r\n" in server.transcript
    assert answer.warning == "127.0.0.1 refused to accept mail for left@example.org"
    assert "550 no such user" in answer
    assert "no such user" not in answer.summary


def test_mail_fails_if_every_recipient_is_refused():
    with serving(SmtpServer()) as port, pytest.raises(OSError, match="550 no such user") as caught:
        mail(f"smtp://127.0.0.1:{port}/?to=left@example.org", MESSAGE)
    assert caught.value.summary == "127.0.0.1 refused to accept mail for left@example.org"


def test_mail_counts_as_sent_if_only_the_goodbye_fails():
    server = SmtpServer()
    server.replies[b"QUIT"] = b"421 shutting down\r\n"
    with serving(server) as port:
        assert "accepted" in mail(f"smtp://127.0.0.1:{port}/?to=ann@example.org", MESSAGE)


@pytest.mark.parametrize(
    ("reply", "text", "summary"),
    [
        (b"554 internal detail\r\n", "answered 554: internal detail", "127.0.0.1 answered 554"),
        (b"554-two\r\n554 lines\r\n", "answered 554: two lines", "127.0.0.1 answered 554"),
        (b"not SMTP\r\n", "response: SMTP", "127.0.0.1 sent an invalid SMTP response"),
    ],
)
def test_summary_of_a_mail_error_has_only_the_code_of_the_reply(reply, text, summary):
    server = SmtpServer()
    server.replies[b"MAIL"] = reply
    with serving(server) as port, pytest.raises(OSError, match=text) as caught:
        mail(f"smtp://127.0.0.1:{port}/?to=ann@example.org", MESSAGE)
    assert caught.value.summary == summary


@pytest.mark.parametrize("step", ["connect", "send_message"])
@pytest.mark.parametrize("error", [OSError("it broke"), OSError(32, "it broke")])
def test_mail_error_names_the_server_and_the_cause(monkeypatch, step, error):
    monkeypatch.setattr(smtplib.SMTP, step, Mock(side_effect=error))
    with serving(SmtpServer()) as port, pytest.raises((OSError, ChannelError)) as caught:
        mail(f"smtp://127.0.0.1:{port}/?to=ann@example.org", MESSAGE)
    assert str(caught.value) == "127.0.0.1: it broke"


@pytest.mark.parametrize("plus", ["+", "%2B"])
def test_mail_addresses_may_contain_a_plus(plus):
    server = SmtpServer()
    with serving(server) as port:
        query = f"to=ops{plus}alerts@example.org&from=lab{plus}1@example.org"
        mail(f"smtp://127.0.0.1:{port}/?{query}", MESSAGE)
    assert "rcpt to:<ops+alerts@example.org>" in server.transcript.lower()
    assert "mail from:<lab+1@example.org>" in server.transcript.lower()


def test_local_mail_server_may_have_a_self_signed_certificate(tmp_path):
    server = SmtpServer()
    server.offer_starttls(Authority(tmp_path))
    with serving(server) as port:
        mail(f"smtp://127.0.0.1:{port}/?to=ann@example.org", MESSAGE)
    assert "STARTTLS" in server.transcript
    assert "Subject: web-3 is down\r\n" in server.transcript


@pytest.mark.parametrize("authority", ["ann:secret@127.0.0.1", "mail.example.org"])
def test_certificate_is_verified_for_a_password_or_another_host(tmp_path, monkeypatch, authority):
    server = SmtpServer()
    server.offer_starttls(Authority(tmp_path))
    server.handle_error = lambda *_: None  # the handshake fails on its side too
    connect = socket.create_connection
    monkeypatch.setattr(socket, "create_connection", lambda *_: connect(server.server_address))
    with serving(server), pytest.raises(OSError, match="CERTIFICATE_VERIFY_FAILED"):
        mail(f"smtp://{authority}/?to=ann@example.org", MESSAGE)
    assert server.lines[-1] == b"STARTTLS\r\n"


class StallingHandler(socketserver.StreamRequestHandler):
    """A webhook that sends the server's `start_of_response`, and then nothing more."""

    def handle(self):
        self.rfile.readline()
        self.wfile.write(self.server.start_of_response)
        self.rfile.read()


def post_to_stalling_webhook(start_of_response):
    server = socketserver.TCPServer(("127.0.0.1", 0), StallingHandler)
    server.start_of_response = start_of_response
    with serving(server) as port:
        return webhook(f"http://127.0.0.1:{port}/", MESSAGE)


def time_out_after(monkeypatch, step):
    """Shorten the timeout of an HTTP connection once the method `step` has succeeded."""
    original = getattr(HTTPConnection, step)

    def run_step(connection, *args, **options):
        result = original(connection, *args, **options)
        connection.sock.settimeout(0.01)
        return result

    monkeypatch.setattr(HTTPConnection, step, run_step)


def test_webhook_counts_as_sent_if_only_the_body_of_its_response_times_out(monkeypatch):
    time_out_after(monkeypatch, "getresponse")
    assert post_to_stalling_webhook(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n") == "200 OK"


def test_webhook_that_does_not_answer_fails_with_a_warning_about_duplicates(monkeypatch):
    time_out_after(monkeypatch, "request")
    with pytest.raises(OSError, match=r"did not confirm the message within 20 s.*more than once"):
        post_to_stalling_webhook(b"")


def test_mail_without_a_confirmation_has_failed(monkeypatch):
    original_send = smtplib.SMTP.send

    def send_then_time_out(client, text):
        original_send(client, text)
        if text[-5:] == b"\r\n.\r\n":
            assert client.sock.gettimeout() >= 120  # enough for a content scan
            client.sock.settimeout(0.01)

    monkeypatch.setattr(smtplib.SMTP, "send", send_then_time_out)
    server = SmtpServer(confirms=False)
    with serving(server) as port:
        with pytest.raises(OSError, match="did not confirm"):
            mail(f"smtp://127.0.0.1:{port}/?to=bob@example.org", MESSAGE)
        until(lambda: "Subject: web-3 is down\r\n" in server.transcript)


def test_mail_without_tls_is_delivered_but_never_carries_a_password():
    server = SmtpServer()
    with serving(server) as port:
        with pytest.raises(OSError, match="offers no TLS, so the password was not sent"):
            mail(f"smtp://ann@example.org:secret@127.0.0.1:{port}", MESSAGE)
        send(f"smtp://127.0.0.1:{port}/?to=ann@example.org&to=bob@example.org&from=lab@example.org")
    assert "AUTH PLAIN" not in server.transcript
    assert "rcpt to:<ann@example.org>" in server.transcript.lower()
    assert "Subject: web-3 is down\r\n" in server.transcript
    body = "4 machines could not reach it.\r\n\r\nhttp://10.0.0.1:7947/#machine=web-3\r\n"
    assert f"\r\n\r\n{body}" in server.transcript


def test_mail_over_tls_logs_in_with_a_utf8_password(tmp_path, monkeypatch):
    authority = Authority(tmp_path)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(authority.certificate, authority.key)
    server = SmtpServer()
    server.socket = context.wrap_socket(server.socket, server_side=True)
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.certificate))
    with serving(server) as port:
        response = send(f"smtps://ann@example.org:pässwort@127.0.0.1:{port}")
    assert response == "127.0.0.1 accepted the message for ann@example.org"
    credentials = b64encode("\0ann@example.org\0pässwort".encode()).decode()
    assert f"AUTH PLAIN {credentials}\r\n" in server.transcript
    assert "Subject: web-3 is down\r\n" in server.transcript


@pytest.mark.parametrize(("ids", "count"), [("aa", 1), ("ab", 2), (["", ""], 2)])
def test_only_a_retry_has_the_same_message_id(ids, count):
    server = SmtpServer()
    with serving(server) as port:
        for sender, identity in zip("xy", ids, strict=True):
            message = compose_message([DOWN | {"id": identity}], "lab", sender, "")
            mail(f"smtp://127.0.0.1:{port}/?to=bob@example.org", message)
    assert len({line for line in server.lines if line.startswith(b"Message-ID")}) == count


@pytest.mark.parametrize(
    ("host", "query", "greeting"),
    [
        ("pi.example.org", "", "pi.example.org"),
        ("pi", "", "[127.0.0.1]"),
        ("localhost.localdomain", "", "[127.0.0.1]"),
        ("pi", "&helo=home.example.org", "home.example.org"),
    ],
)
def test_mail_greeting_is_a_domain_or_the_connections_address(monkeypatch, host, query, greeting):
    monkeypatch.setattr("socket.getfqdn", lambda: host)
    monkeypatch.setattr("socket.gethostbyname", lambda name: "127.0.1.1")
    server = SmtpServer()
    with serving(server) as port:
        mail(f"smtp://127.0.0.1:{port}/?to=bob@example.org{query}", MESSAGE)
    assert server.lines[0].decode() == f"ehlo {greeting}\r\n"


@pytest.mark.parametrize(
    ("command", "code", "is_refused"),
    [(b"DATA", 554, True), (b"MAIL", 552, True), (b"DATA", 451, None), (b"MAIL", 530, False)],
)
def test_mail_error_says_whether_the_message_is_to_blame(command, code, is_refused):
    server = SmtpServer()
    server.replies[command] = b"%d no\r\n" % code
    with serving(server) as port, pytest.raises(ChannelError) as caught:
        mail(f"smtp://127.0.0.1:{port}/?to=bob@example.org", MESSAGE)
    assert caught.value.is_refused is is_refused


@pytest.mark.parametrize(
    ("statuses", "is_refused"),
    [((400, 413, 422), True), ((403, 500), None), ((401, 404, 429, 502, 503), False)],
)
def test_http_error_says_whether_the_message_is_to_blame(hook, statuses, is_refused):
    for status in statuses:
        with pytest.raises(ChannelError) as caught:
            webhook(f"http://{hook.address}/{status}", MESSAGE)
        assert caught.value.is_refused is is_refused


@pytest.mark.parametrize("text", ["pr\udcfcfen", "a\0b", "long " * 50_000], ids=len)
def test_any_text_can_be_sent_through_any_channel(hook, text):
    message = compose_message([DOWN | {"title": text, "text": text}], "lab", "web-1", "")
    for provider in (webhook, ntfy, alertmanager):
        provider(f"http://{hook.address}/topic", message)
    assert len(hook.bodies) == 3
    assert command("true", message)
    with serving(SmtpServer()) as port:
        assert "accepted" in mail(f"smtp://127.0.0.1:{port}/?to=bob@example.org", message)


def test_discord_is_asked_to_confirm(hook):
    webhook(f"http://{hook.address}/api/webhooks/1/token?thread_id=5", MESSAGE)
    assert hook.requests[0][0] == "/api/webhooks/1/token?thread_id=5&wait=true"


@pytest.mark.parametrize("path", ["services/T1/B1/x", f"hooks/{'a' * 26}", "bot1:x/sendMessage"])
def test_chat_body_is_small_and_its_link_mentions_nobody(hook, path):
    message = compose_message([DOWN] * 1000, "lab", "web-1", "https://example.org/<!channel>/@all")
    webhook(f"http://{hook.address}/{path}", message)
    ((_, headers, body),) = hook.requests
    assert int(headers["Content-Length"]) < 10_000
    assert "And 980 more.\nhttps://example.org/%3C!channel%3E/%40all/" in body["text"]


def test_reminder_is_not_urgent_on_a_phone(hook):
    message = compose_message([DOWN | {"is_reminder": True}], "lab", "web-1", "")
    ntfy(f"http://{hook.address}/topic", message)
    webhook(f"http://{hook.address}/message", message)
    assert [body["priority"] for body in hook.bodies] == [3, 5]
