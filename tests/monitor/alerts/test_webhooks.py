"""Tests the webhook formats of common services, and that responses reveal no secrets."""

import asyncio
from unittest.mock import MagicMock

import pytest

from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.providers.mail import mail
from priomon_monitor.alerts.delivery.providers.web import alertmanager, ntfy, post, webhook
from priomon_monitor.alerts.delivery.subprocess_transport import SubprocessTransport
from priomon_monitor.alerts.delivery.webhooks import body_for
from priomon_node.measure.custom import MetricSource
from priomon_node.runtime.redaction import redact
from priomon_node.settings.channels import Channel
from priomon_node.settings.metrics import read_metrics
from priomon_node.settings.values import RawValue, SettingsError
from tests.support.webhook_server import WebhookHandler


def send(url, message):
    return asyncio.run(SubprocessTransport().send(Channel.parse(url), message))


def message_about(count):
    part = {
        "rule": "down",
        "node": "m",
        "severity": "critical",
        "state": "firing",
        "since_unix_seconds": 1.7e9,
    }
    alerts = [
        part | {"text": f"größe-{number} is down. {'Call the data center. ' * 12}"}
        for number in range(count)
    ]
    text = "\n".join(alert["text"] for alert in alerts)
    keys = {
        "title": "down",
        "severity": "critical",
        "state": "firing",
        "cluster": "lab",
        "sender": "web-1",
    }
    return keys | {"text": text, "url": "http://10.0.0.1:7947", "alerts": alerts}


def card_text(body):
    blocks = body["attachments"][0]["content"]["body"][1:]
    return "\n".join(run["text"] for block in blocks for run in block["inlines"])


@pytest.mark.parametrize(
    ("path", "shown", "limit"),
    [
        ("/api/webhooks/1/abc", lambda body: body["content"], 2000),
        (
            "/v1/spaces/abc/messages?key=k&token=t",
            lambda body: body.pop("text") if len(body) == 1 else "",
            4000,
        ),
        ("/gotify/message?token=abc", lambda body: body["message"], 20_000),
        ("/workflows/abc/triggers/manual/paths/invoke?sig=s", card_text, 4000),
        ("/services/T0/B0/abc", lambda body: body["text"], 4000),
        (f"/hooks/{'a' * 26}", lambda body: body["text"], 4000),
        ("/bot1:abc/sendMessage?chat_id=1", lambda body: body["text"], 4000),
    ],
    ids=["Discord", "Google Chat", "Gotify", "Teams", "Slack", "Mattermost", "Telegram"],
)
def test_webhook_payload_uses_the_format_and_size_limit_of_the_target_service(
    hook, path, shown, limit
):
    webhook(f"http://{hook.address}{path}", message_about(40))
    ((_, _, body),) = hook.requests

    text = shown(body)
    assert text.startswith("größe-0 is down.")
    assert len(text.encode()) <= limit


SLACK = "https://hooks.example.org/services/T0/B0/abc"
MATTERMOST = f"https://chat.example.org/hooks/{'a' * 26}"
TELEGRAM = "https://api.example.org/bot1:abc/sendMessage?chat_id=1"
GOOGLE_CHAT = "https://chat.example.org/v1/spaces/abc/messages"
DISCORD = "https://chat.example.org/api/webhooks/1/abc"


@pytest.mark.parametrize(
    ("url", "count", "sent"),
    [
        ("https://example.org/api/message", 1000, 1000),
        *((url, 100, 100) for url in (SLACK, MATTERMOST, TELEGRAM)),
        *((url, 1000, 20) for url in (SLACK, MATTERMOST, TELEGRAM)),
    ],
)
def test_list_of_alerts_is_cut_only_if_the_service_could_refuse_it(url, count, sent):
    assert len(body_for(url, message_about(count))["alerts"]) == sent


def chat_text(url, message):
    body = body_for(url, message)
    return body["content" if url == DISCORD else "text"]


@pytest.mark.parametrize(
    ("url", "text", "escaped"),
    [
        (
            SLACK,
            "<!channel> lacks <title> & more",
            "&lt;!channel&gt; lacks &lt;title&gt; &amp; more",
        ),
        (
            MATTERMOST,
            "<!channel> <https://a.test|b>",
            r"&lt;!channel&gt; &lt;https://a.test\|b&gt;",
        ),
        (MATTERMOST, "@all getty@tty1", "@\u200ball getty@tty1"),
        (MATTERMOST, "[fix](https://a.test) *b*", r"\[fix\](https://a.test) \*b\*"),
        (MATTERMOST, "# my_db: https://a.test/my_db#x", r"\# my\_db: https://a.test/my_db#x"),
        (MATTERMOST, "https://a.test/[b](c)/@all", "https://a.test/\\[b\\](c)/@\u200ball"),
        (DISCORD, r"\[fix](https://a.test) <@1>", r"\\\[fix\](https://a.test) \<@1\>"),
        (GOOGLE_CHAT, "<users/all>", "\u2039users/all\u203a"),
        (TELEGRAM, "@someone <b>", "@\u200bsomeone <b>"),
    ],
)
def test_chat_services_get_escaped_text_and_a_link(url, text, escaped):
    message = message_about(1) | {"text": text}
    assert chat_text(url, message) == f"{escaped}\nhttp://10.0.0.1:7947"


@pytest.mark.parametrize("url", [SLACK, MATTERMOST, GOOGLE_CHAT])
@pytest.mark.parametrize(("count", "repeats"), [(1, 3000), (20, 60)])
def test_size_limit_applies_to_the_escaped_text(url, count, repeats):
    message = message_about(count)
    for alert in message["alerts"]:
        alert["text"] = "<>" * repeats
    message["text"] = "\n".join(alert["text"] for alert in message["alerts"])
    text = chat_text(url, message)
    assert 3000 < len(text.encode()) <= 4000
    assert "<" not in text
    assert text.endswith("\nhttp://10.0.0.1:7947")


def test_webhook_url_selects_the_payload_format_and_unknown_urls_get_the_full_message(hook):
    for path in ("/api/webhook/abc", "/api/webhooks/1/abc"):
        send(f"http://{hook.address}{path}", message_about(40))
    assert hook.requests[0][2] == message_about(40)
    assert "content" in hook.requests[1][2]


def test_alertmanager_gets_a_subject_label_for_file_systems_only(hook):
    message = message_about(2)
    message["alerts"][0]["subject"] = {"kind": "machine", "name": "m"}
    message["alerts"][1]["subject"] = {"kind": "filesystem", "name": "/srv"}
    alertmanager(f"http://{hook.address}", message)
    assert [alert["labels"].get("subject") for alert in hook.requests[0][2]] == [None, "/srv"]


def test_mail_has_no_escape_codes(monkeypatch):
    server = MagicMock()
    server.return_value.send_message.return_value = {}
    monkeypatch.setattr("smtplib.SMTP_SSL", server)
    monkeypatch.setattr("socket.getfqdn", lambda: "web-1.example.org")
    mail(
        "smtps://mail.example/?to=a@example.org",
        message_about(1) | {"text": "\x1b[31mred\x1b[0m\x07\nnext", "url": ""},
    )
    assert server.return_value.send_message.call_args.args[0].get_content() == "red\nnext\n"


@pytest.fixture
def echoing(monkeypatch):
    """Make the server echo each request, either as JSON (as ntfy does) or in a redirect."""

    def echo(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200 if self.path == "/" else 301)
        self.send_header("Location", f"https://example.org{self.path}")
        self.end_headers()
        self.wfile.write(body if self.path == "/" else f"Cannot POST {self.path}".encode())

    monkeypatch.setattr(WebhookHandler, "do_POST", echo)


@pytest.mark.verify
def test_delivery_results_do_not_reveal_the_ntfy_topic_or_the_webhook_path(hook, echoing):
    assert ntfy(f"http://{hook.address}/SECRET", message_about(1)) == "200 OK"
    for path in ("/hooks/SECRET", "/hook?token=SECRET", "/hooks/SECRET/ä"):
        with pytest.raises(ChannelError) as caught:
            send(f"http://{hook.address}{path}", message_about(1))
        assert "SECRET" not in str(caught.value)


@pytest.mark.parametrize("url", ["http://{}/status?token=SECRET", "http://admin:SECRET@{}/"])
def test_failing_metric_does_not_reveal_its_url(hook, url, monkeypatch):
    def refuse(*_):
        raise ValueError(f"cannot open {url.format(hook.address).partition('//')[2]}")

    monkeypatch.setattr("priomon_node.probes.prober.Prober.fetch", refuse)
    keys = {"unit": "jobs", "bound": "1", "field": "length", "http": url.format(hook.address)}
    definition = read_metrics(
        RawValue(
            {"queue": RawValue({key: RawValue(value, "x") for key, value in keys.items()}, "x")},
            "x",
        )
    )[-1]
    shown = f"{definition} {asyncio.run(MetricSource(definition).read())}"
    assert hook.address in shown
    assert "SECRET" not in shown


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("see https://me:SECRET@host:8443/a?b=c now", "see https://host:8443/*** now"),
        ("http://me:SEC/RET@host/", "http://host"),
        ("http://[::1]:80/SECRET", "http://[::1]:80/***"),
        ("tgram://123:SECRET/chat", "tgram://***"),
        ("no URL", "no URL"),
    ],
)
def test_urls_are_redacted_after_the_host(text, expected):
    assert redact(text) == expected


def test_malformed_check_url_is_a_settings_error_without_its_password():
    with pytest.raises(SettingsError, match="expected an address") as caught:
        read_metrics(
            RawValue(
                {"shop": RawValue({"check": RawValue("http://me:SECRET@[host/", "x")}, "x")}, "x"
            )
        )
    assert "SECRET" not in str(caught.value)


@pytest.mark.parametrize(
    ("login", "header"),
    [("", None), (":a%2Fb@", "Bearer a/b"), ("a:b%40@", "Basic YTpiQA=="), ("a@", "Basic YTo=")],
)
def test_login_in_the_url_becomes_an_authorization_header(hook, login, header):
    post(f"http://{login}{hook.address}/", {})
    assert hook.requests[0][1].get("Authorization") == header


@pytest.mark.parametrize(
    ("status", "header", "advice"),
    [
        (429, "120", "; the server asks for a pause of 2 min"),
        (429, "Fri, 15 Jan 2027 08:05:00 GMT", "; the server asks for a pause of 5 min"),
        (429, "Fri, 15 Jan 2027 07:00:00 GMT", ""),
        (429, "soon", ""),
        (404, "120", ""),
    ],
)
def test_busy_server_may_ask_for_a_pause(hook, monkeypatch, status, header, advice):
    monkeypatch.setattr("time.time", lambda: 1_800_000_000)  # 08:00 on that day
    hook.retry_after = header
    with pytest.raises(ChannelError) as raised:
        post(f"http://{hook.address}/{status}", {})
    assert str(raised.value).partition("thanks")[2] == advice


def test_echoed_authorization_header_is_redacted():
    assert redact("got Basic YTpiQA==", "https://a:b%40@chat.example/") == "got Basic ***"
