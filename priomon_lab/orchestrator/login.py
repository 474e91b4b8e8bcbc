"""Logs browsers in to the orchestrator, with the link that it prints.

The link has a token of its own, which gives no access to the agents. With a token file, it is a
hash of the agents' token, so that the link and its logins survive a restart.
"""

import secrets
from hashlib import blake2b
from pathlib import Path
from urllib.parse import quote

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from priomon_lab.orchestrator.pages import WANTED_COOKIE, render_page
from priomon_node.network.tokens import Permission, Tokens, read_token
from priomon_node.web.access import set_login_cookie


def create_tokens(token_file: Path | None) -> tuple[Tokens, str]:
    """Return the tokens that give access, and the one for the link. Raises `KeyringError`."""
    tokens = Tokens(commanding=token_file)
    secret = read_token(token_file).encode() if token_file else secrets.token_bytes()
    own = blake2b(secret, digest_size=16, person=b"priomon link").hexdigest()
    tokens.permissions[own], tokens.are_derived = Permission.COMMAND, False
    return tokens, own


def log_in(request: Request, tokens: Tokens, token: str) -> Response:
    """Lead a browser to the page that it was refused, or else to the one that its link names."""
    if not token.isascii() or tokens.permission_of(token) is None:
        return render_page("login", 401, problem="Incorrect token.")
    path = request.cookies.get(WANTED_COOKIE) or request.query_params.get("next", "")
    response = RedirectResponse("/" + quote(path.lstrip("/"), safe="/?=&%+"), 303)  # on this site
    set_login_cookie(request, response, token)
    if WANTED_COOKIE in request.cookies:
        response.delete_cookie(WANTED_COOKIE)
    return response
