"""Serves and sends requests as agents and commands do."""

import asyncio
import queue
import threading
from contextlib import closing, contextmanager
from types import SimpleNamespace

from starlette.responses import JSONResponse
from starlette.routing import Route

from priomon_node.client.credentials import create_client
from priomon_node.client.headers import LOCAL_TOKEN_HEADER
from priomon_node.client.peers import PeerClient
from priomon_node.network.keys import Keyring
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web.event_source import EventSource
from priomon_node.web.responses import json_error
from priomon_node.web.server import build_app, serve
from tests.support.waiting import WAIT_SECONDS


def answer(request):
    request.reply(200, b'{"ok": true}')


def has_credentials(request):
    return any(name in request.headers for name in ("authorization", LOCAL_TOKEN_HEADER))


def tokens_of(*keys):
    return Tokens(load_keys=lambda: Keyring(keys))


@contextmanager
def agent_with(*keys, certificate=None):
    """Serve the request's encryption and headers as an agent would. Yield the URL."""

    async def describe(request):
        return JSONResponse({"ok": request.scope["is_encrypted"], **request.headers})

    routes, tokens = [Route("/", describe)], tokens_of(*keys)
    app = build_app(routes, EventSource(), tokens, Permission.READ, json_error, {})
    loop, stop, bound = asyncio.new_event_loop(), asyncio.Event(), queue.Queue()
    serving = serve(app, "127.0.0.1", 0, stop, bound.put, certificate)
    thread = threading.Thread(target=loop.run_until_complete, args=(serving,))
    thread.start()
    try:
        yield f"http://{bound.get(timeout=WAIT_SECONDS)}"
    finally:
        loop.call_soon_threadsafe(stop.set)
        thread.join()
        loop.close()


def ask_as_peer(url, *keys):
    return PeerClient(SimpleNamespace(), tokens_of(*keys), lambda: None, False).get(url, "/", "ok")


def ask_as_command(url, **files):
    with closing(create_client(url, Permission.COMMAND, **files)) as client:
        return client.request("GET", "/", "ok")
