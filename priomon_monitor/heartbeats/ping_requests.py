"""Works out what a request for a ping URL means.

The paths and the parameter `rid` are those of Healthchecks. The parameters `status`, `msg` and
`ping` are those of Uptime Kuma's push URLs.
"""

from __future__ import annotations

import re
from codecs import getincrementaldecoder
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address

from starlette.requests import ClientDisconnect, Request
from starlette.types import ASGIApp, Receive, Scope, Send

from priomon_monitor.heartbeats.definitions import MAX_SECONDS, UUID_PATTERN
from priomon_monitor.heartbeats.output import MAX_OUTPUT_BYTES
from priomon_monitor.heartbeats.pings import parse_event
from priomon_monitor.heartbeats.runs import FAILURE, START, SUCCESS
from priomon_node.agent import Agent
from priomon_node.network.peers import find_local_address
from priomon_node.network.udp import IPV4_MAPPED_PREFIX
from priomon_node.runtime.charsets import detect_charset
from priomon_node.web.access import PING_PREFIX

LOG = "log"  # a message that says nothing about the job's state
# General lists of bots do not fit, because they include curl, wget and HTTP libraries.
# Only whole names count, so that a job may call itself mastodon-backup or deploy-preview.
PREVIEW_USER_AGENT = re.compile(
    r"(?<![\w.-])("
    r"(slack|discord|telegram|twitter|linkedin|google|bing|apple|mattermost-)bot"
    r"|slackbot-linkexpanding|slack-imgproxy|facebookexternalhit"
    r"|(bing|microsoft|skypeuri|zulipurl|google web )preview"
    r"|(whatsapp|rocket\.chat|synapse|mastodon)(?=/\d| \(bot)"
    r")(?![\w.-])",
    re.IGNORECASE,
)
# What precedes the token in the URLs of Uptime Kuma, and in those of the hosted Healthchecks.
OTHER_PREFIX = re.compile(rf"/api/push/|/(?={UUID_PATTERN}(/|$))")
CHARSET = re.compile(r'charset="?([\w-]+)', re.IGNORECASE)
SUCCESS_STATUS = re.compile(r"|up|ok|success|0|2[0-9][0-9]", re.IGNORECASE)


class PingAliasMiddleware:
    """Rewrites the ping paths of other services, so that a job only has to change its host."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http" and (prefix := OTHER_PREFIX.match(scope["path"])):
            scope["path"] = PING_PREFIX + scope["path"][prefix.end() :]
            scope["is_healthchecks_path"] = prefix[0] == "/"
        await self._app(scope, receive, send)


def is_only_a_visit(request: Request) -> bool:
    """Return whether a browser, a mail scanner, a chat or a crawler sent a request, not a job."""
    if request.method == "POST":
        return False
    headers = request.headers
    is_prefetch = any(name in headers for name in ("sec-purpose", "purpose", "x-purpose"))
    user_agent = headers.get("user-agent", "")
    # Browsers send Sec-Fetch-Dest only over HTTPS. With "empty", a script has made the request.
    # Mail scanners pose as browsers, all of which name Gecko, or as Office.
    is_browser = "Gecko" in user_agent or "ms-office" in user_agent
    is_opened = headers.get("sec-fetch-dest", "document" if is_browser else "empty") != "empty"
    is_page = "upgrade-insecure-requests" in headers
    is_image = headers.get("accept", "").startswith("image/")
    is_preview = PREVIEW_USER_AGENT.search(user_agent)
    return any((is_prefetch, is_opened, is_page, is_image, is_preview))


def read_event(suffix: str, parameters: Mapping[str, str]) -> str:
    """Return `LOG` or a result of `parse_event`, given the path after the token.

    Raises `SettingError`.
    """
    suffix = suffix.rstrip("/")
    if suffix == LOG:
        return LOG
    if suffix or "status" not in parameters:
        return parse_event(suffix)
    if not SUCCESS_STATUS.fullmatch(parameters["status"].strip()):
        return FAILURE
    # borgmatic reports a start like this. As a success, it would end the alert of a failed backup.
    return START if parameters.get("msg") == START else SUCCESS


def read_seconds(parameters: Mapping[str, str]) -> float | None:
    """Return the run's duration from the milliseconds in `ping`, or None if it has no valid one."""
    with suppress(ValueError):
        seconds = float(parameters.get("ping", "")) / 1000
        if 0 <= seconds <= MAX_SECONDS:
            return round(seconds, 3)
    return None


async def read_output(request: Request) -> bytes:
    """Return the end of the request's body, or else the parameter `msg`, in UTF-8."""
    declared = CHARSET.search(request.headers.get("content-type", ""))
    output, decoder = "", None
    with suppress(ClientDisconnect, UnicodeError):  # the failure still counts
        async for chunk in request.stream():
            if decoder is None:
                charset = detect_charset(chunk, declared[1] if declared else "utf-8")
                decoder = getincrementaldecoder(charset)("replace")
            output = (output + decoder.decode(chunk))[-MAX_OUTPUT_BYTES:]
    return (output or request.query_params.get("msg", "")).encode(errors="replace")


def name_client(request: Request, agent: Agent) -> str:
    """Return the member that sent a request, or else the client's address, or else "".

    `heartbeat run` sends its host's name, because behind NAT the address is a router's. A client
    can forge that, and the header of a proxy, so the result must grant no access.
    """
    claimed = request.query_params.get("machine", "")
    if claimed in agent.registry.members:
        return claimed
    host = request.headers.get("x-forwarded-for", "").partition(",")[0].strip()
    if not host and request.client is not None:
        host = request.client.host
    try:
        address = ip_address(host.removeprefix(IPV4_MAPPED_PREFIX).partition("%")[0])
    except ValueError:
        return ""
    if address.is_loopback or str(address) == agent.identity.address.host:
        return agent.identity.name
    members = agent.replica.latest.identities()
    names = {each.name for each in members if find_local_address(agent, each).host == str(address)}
    return names.pop() if len(names) == 1 else str(address)
