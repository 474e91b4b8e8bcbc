"""Channels, against real servers on this machine: what arrives there, and what is said when it does
not.
"""

from __future__ import annotations

import asyncio
import json
import smtplib
import socketserver
import ssl
import subprocess
import sys
from base64 import b64encode
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from priomon_core.errors import SettingError
from priomon_node.alerts import ChannelError
from priomon_node.alerts.channel import Channel, Message, Part, read_channels
from priomon_node.alerts.message import compose_message
from priomon_node.alerts.message import make_test_part as trial
from priomon_node.alerts.send import mail
from priomon_node.settings.values import RawValue
from tests.node.alerts.conftest import serving
from tests.support.certificates import Authority
from tests.until import until

DOWN: Part = {
    "rule": "down",
    "node": "web-3",
    "severity": "critical",
    "state": "firing",
    "text": "web-3 is down. 4 machines tried to reach it.",
    "since_unix_seconds": 1.7e9,
}
MESSAGE = compose_message([DOWN], "lab", "web-1", "http://10.0.0.1:7947")


def send(line: str, message: Message = MESSAGE) -> str:
    return asyncio.run(Channel.parse(line).send(message))


def test_a_webhook_gets_the_message_as_json(hook: str, heard: list[Any]) -> None:
    assert send(f"http://ann:pass%40word@{hook}/alerts") == "200 OK I see"
    ((path, headers, document),) = heard
    assert (path, document, headers["Authorization"]) == (
        "/alerts",
        MESSAGE,
        "Basic YW5uOnBhc3NAd29yZA==",
    )


@pytest.mark.parametrize(
    ("program", "channel"),
    [
        (("-m", "priomon_node.alerts.send"), {"name": "http"}),  # release 0.1.0
        (
            ("-c", "from priomon_node.alerts.send import main; main()"),
            {"place": "priomon_node.alerts.send:post"},
        ),
    ],
)
def test_an_agent_that_runs_on_while_a_newer_release_is_installed_still_tells_people(
    hook: str, heard: list[Any], program: tuple[str, ...], channel: dict[str, str]
) -> None:
    given = json.dumps(channel | {"target": f"http://{hook}/", "message": MESSAGE}) + "\n"
    with subprocess.Popen(
        [sys.executable, *program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as sending:
        assert sending.stdin is not None and sending.stdout is not None
        sending.stdin.write(given)
        # The input of later ones ends what is not true any more.
        (sending.stdin.close if "name" in channel else sending.stdin.flush)()
        assert json.loads(sending.stdout.readline()) == {"answer": "200 OK I see"}
    assert [document for _, _, document in heard] == [MESSAGE]


def test_ntfy_gets_title_text_and_priority(hook: str, heard: list[Any]) -> None:
    send(f"ntfy:http://:tk_secret@{hook}/my-topic")
    resolved: Part = {**DOWN, "state": "resolved", "text": "web-3 is back after 12 min."}
    send(f"ntfy:http://{hook}/my-topic", compose_message([resolved], "lab", "web-1", ""))
    (path, headers, fired), (_, _, over) = heard
    assert (path, headers["Authorization"]) == ("/", "Bearer tk_secret")
    assert fired == {
        "topic": "my-topic",
        "title": "web-3 is down",
        "message": "web-3 is down. 4 machines tried to reach it.",
        "priority": 5,
        "tags": ["rotating_light"],
        "click": "http://10.0.0.1:7947/#machine=web-3",
    }
    assert (over["title"], over["priority"]) == ("web-3 is back after 12 min", 2)


def test_alertmanager_gets_alerts_that_end_by_themselves(hook: str, heard: list[Any]) -> None:
    send(f"alertmanager:http://{hook}/")
    ((path, _, (alert,)),) = heard
    assert path == "/api/v2/alerts"
    assert alert["labels"] == {
        "alertname": "down",
        "node": "web-3",
        "severity": "critical",
        "cluster": "lab",
    }
    assert alert["annotations"] == {"summary": DOWN["text"]}
    assert alert["startsAt"] == "2023-11-14T22:13:20+00:00"
    assert (
        timedelta(minutes=4)
        < datetime.fromisoformat(alert["endsAt"]) - datetime.now(UTC)
        <= timedelta(minutes=5)
    )


def test_a_test_is_no_alert_of_the_past_for_alertmanager_which_would_tell_nobody(
    hook: str, heard: list[Any]
) -> None:
    send(f"alertmanager:http://{hook}/", compose_message([trial("web-1")], "lab", "web-1", ""))
    assert datetime.fromisoformat(heard[0][2][0]["endsAt"]) > datetime.now(UTC) + timedelta(
        minutes=4
    )


def test_ntfy_gets_whole_lines_within_its_limit_and_umlauts_as_they_are(
    hook: str, heard: list[Any]
) -> None:
    many: list[Part] = [
        {
            **DOWN,
            "text": (
                f"größte-maschine-{i:02}.example.org is down. {'Ruf das Rechenzentrum an. ' * 12}"
            ),
        }
        for i in range(30)
    ]
    send(f"ntfy:http://{hook}/topic", compose_message(many, "lab", "web-1", ""))
    *lines, last = heard[0][2]["message"].split("\n")
    assert (
        len(heard[0][2]["message"].encode())
        <= 4000
        < len("\n".join([*lines, many[0]["text"], last]).encode())
    )
    assert lines == [part["text"] for part in many[: len(lines)]]
    assert last == f"And {30 - len(lines)} more."
    assert int(heard[0][1]["Content-Length"]) < 4500  # JSON may write a letter as six


@pytest.mark.parametrize(
    ("after", "seconds"), [("3600", 3600), ("Fri, 31 Dec 2100 23:59:59 GMT", 1e9), ("soon", 0)]
)
def test_a_server_says_when_to_try_again(
    hook: str, retry_after: list[str], after: str, seconds: float
) -> None:
    retry_after.append(after)
    with pytest.raises(
        ChannelError, match=r"127\.0\.0\.1 answered 429 Too Many Requests"
    ) as caught:
        send(f"http://{hook}/429")
    assert seconds <= caught.value.seconds <= 3 * seconds


def test_what_is_no_longer_true_is_not_sent_though_the_connection_stands(
    hook: str, heard: list[Any]
) -> None:
    with pytest.raises(ChannelError, match="out of date") as caught:
        asyncio.run(Channel.parse(f"http://{hook}/").send(MESSAGE, lambda: False))
    assert caught.value.is_outdated
    assert not heard


def test_apprise_knows_many_more(hook: str, heard: list[Any]) -> None:
    assert send(f"apprise:json://{hook}/") == "Apprise has sent it"
    assert heard[0][2]["title"] == "web-3 is down"
    with pytest.raises(ChannelError, match="Unparseable URL"):
        send("apprise:nosuch://x")


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("http://{hook}/500", "127.0.0.1 answered 500 Internal Server Error I see"),
        (
            "http://{hook}/301",
            "127.0.0.1 answered 301 Moved Permanently I see; it moved to https://example.org/***",
        ),
        ("http://127.0.0.1:1/", "127.0.0.1: Connection refused"),
        ("command:false", "false ended with exit code 1"),
        ("command:/no/such/program", "No such file or directory: '/no/such/program'"),
        ("json:no_such_function:x", "has no attribute 'no_such_function'"),
    ],
)
def test_what_goes_wrong_is_told(hook: str, line: str, reason: str) -> None:
    with pytest.raises(ChannelError) as caught:
        send(line.format(hook=hook))
    assert reason in str(caught.value)


def test_a_command_gets_json_and_variables(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PRIOMON_KEY", "secret")
    script = tmp_path / "tell me.sh"
    script.write_text(
        f'#!/bin/sh\ncat > "{tmp_path}/$1"\necho "$ALERT_STATE: $ALERT_TITLE$PRIOMON_KEY"\n'
    )
    script.chmod(0o700)
    assert send(f"command:'{script}' message.json") == "firing: web-3 is down"
    assert json.loads((tmp_path / "message.json").read_text()) == MESSAGE


def test_a_function_of_your_own_is_a_channel(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "pager.py").write_text(
        "def page(target, message):\n    print('noise')\n    return f'{target}: "
        '{message["title"]}\'\n'
    )
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("PYTHONPATH", ":".join(sys.path))
    assert send("pager:page:Ann") == "Ann: web-3 is down"


class Post(socketserver.StreamRequestHandler):
    """The least that a mail server says. One that `filters` never says what became of a message."""

    def handle(self) -> None:
        self.wfile.write(b"220 here\r\n")
        while line := self.rfile.readline():
            verb = line[:4].upper()
            self.server.heard.append(line)
            if verb == b"DATA":
                self.wfile.write(b"354 go on\r\n")
                while (line := self.rfile.readline()) != b".\r\n":
                    self.server.heard.append(line)
                if self.server.filters:
                    self.rfile.readline()
                    return
            self.wfile.write(
                {
                    b"EHLO": b"250-here\r\n250 AUTH PLAIN\r\n",
                    b"AUTH": b"235 welcome\r\n",
                    b"QUIT": b"221 bye\r\n",
                }.get(verb, b"250 ok\r\n")
            )
            if verb == b"QUIT":
                return


class Office(socketserver.ThreadingTCPServer):
    """A mail server that notes what it `heard`."""

    filters = False

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Post)
        self.heard: list[bytes] = []


@pytest.mark.parametrize(
    ("user", "host", "sender"),
    [
        ("ann%40example.org@", "web-1", "ann@example.org"),
        ("", "web-1.example.net", "priomon@web-1.example.net"),
        ("", "web-1", "bob@example.org"),  # many servers refuse a sender without a full domain
    ],
)
def test_a_mail_has_a_full_address_as_its_sender(
    monkeypatch: pytest.MonkeyPatch, user: str, host: str, sender: str
) -> None:
    monkeypatch.setattr("socket.getfqdn", lambda name="": host)
    with serving(server := Office()) as port:
        mail(f"smtp://{user}127.0.0.1:{port}/?to=bob@example.org", MESSAGE)
    assert f"mail FROM:<{sender}>" in b"".join(server.heard).decode()


def test_a_mail_counts_as_sent_though_a_filter_looks_at_it_for_long(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    send = smtplib.SMTP.send

    def impatient_at_the_end(client: Any, text: str | bytes) -> None:
        send(client, text)
        if text[-5:] == b"\r\n.\r\n":
            client.sock.settimeout(0.01)

    monkeypatch.setattr(smtplib.SMTP, "send", impatient_at_the_end)
    server = Office()
    server.filters = True
    with serving(server) as port:
        assert (
            mail(f"smtp://127.0.0.1:{port}/?to=bob@example.org", MESSAGE)
            == "127.0.0.1 took the message for bob@example.org"
        )
        until(lambda: b"Subject: web-3 is down\r\n" in server.heard)


@pytest.mark.parametrize("scheme", ["smtp", "smtps"])
def test_mail(scheme: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    authority, server = Authority(tmp_path), Office()
    if scheme == "smtps":
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(authority.certificate, authority.key)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        monkeypatch.setenv("SSL_CERT_FILE", str(authority.certificate))
    with serving(server) as port:
        if scheme == "smtp":
            with pytest.raises(
                ChannelError, match=r"127\.0\.0\.1 offers no TLS, so the password was not sent"
            ):
                send(f"smtp://ann@example.org:secret@127.0.0.1:{port}")
            send(
                f"smtp://127.0.0.1:{port}/?to=ann@example.org&to=bob@example.org&from=lab@example.org"
            )
        else:
            assert (
                send(f"smtps://ann@example.org:pässwort@127.0.0.1:{port}")
                == "127.0.0.1 took the message for ann@example.org"
            )
    letter = b"".join(server.heard).decode()
    login = b64encode("\0ann@example.org\0pässwort".encode()).decode()
    assert (f"AUTH PLAIN {login}\r\n" in letter) == (scheme == "smtps")
    assert "rcpt TO:<ann@example.org>" in letter
    assert "Subject: web-3 is down\r\n" in letter
    assert (
        "web-3 is down. 4 machines tried to reach it.\r\n\r\n"
        "http://10.0.0.1:7947/#machine=web-3\r\n"
    ) in letter


def test_channels_are_read_from_lists_text_and_files(tmp_path: Path) -> None:
    secrets = tmp_path / "notify"
    secrets.write_text(
        "smtps://ann:secret@mail.example.org/?to=ann@example.org  # mail\nntfy:topic\n"
    )
    secrets.chmod(0o600)
    found = read_channels(
        RawValue(
            [RawValue("file:notify", "f:2", tmp_path), RawValue("command:echo a,b", "f:3")],
            "f:1",
            tmp_path,
        )
    )
    assert [*map(str, found)] == ["smtps mail.example.org", "ntfy", "command echo"]
    assert "secret" not in repr(found)
    assert found[2].target == "echo a,b"
    assert read_channels(RawValue("ntfy:a, https://hooks.example.org/b", "x")) == (
        Channel.parse("ntfy:a"),
        Channel.parse("https://hooks.example.org/b"),
    )
    flag = RawValue(
        [
            RawValue(
                (
                    "smtps://mail.example.org/?to=a@example.org,b@example.org,command:tell --to "
                    "a,b, ntfy:x"
                ),
                "flag --notify",
            )
        ],
        "",
    )
    assert [channel.target for channel in read_channels(flag)] == [
        "smtps://mail.example.org/?to=a@example.org,b@example.org",
        "tell --to a,b",
        "x",
    ]
    secrets.chmod(0o644)
    for line, reason in {
        "file:notify": "others can read it",
        "nfty:x y": "expected http, https, ntfy",
        "ntfy:": "where it leads",
    }.items():
        with pytest.raises(SettingError, match=reason):
            read_channels(RawValue(line, "x", tmp_path))
