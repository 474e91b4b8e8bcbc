"""Static files and errors, for the servers of agents and of the orchestrator."""

from __future__ import annotations

from pathlib import Path
from zlib import crc32

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Mount, Route

COMMON_FILES = Path(__file__).with_name("static")
# All other files are served as plain text, which browsers do not execute.
MEDIA_TYPES = {".css": "text/css", ".js": "text/javascript", ".mjs": "text/javascript"}


def static_files(*extra_folders: Path) -> Mount:
    """Return the route for the common files and those in `extra_folders`, cached by ETag.

    Starlette's `StaticFiles` would start a thread pool, which costs 1.7 MB in every agent.
    """
    files = {}
    for folder in (COMMON_FILES, *extra_folders):
        for path in folder.rglob("*.*"):
            files[path.relative_to(folder).as_posix()] = path

    async def serve_file(request: Request) -> Response:
        path = files.get(request.path_params["name"])
        if path is None:
            raise HTTPException(404)
        content = path.read_bytes()
        headers = {"cache-control": "no-cache", "etag": f'"{crc32(content):08x}"'}
        if headers["etag"] in request.headers.get("if-none-match", ""):
            return Response(None, 304, headers)
        return Response(content, 200, headers, MEDIA_TYPES.get(path.suffix, "text/plain"))

    return Mount("/static", routes=[Route("/{name:path}", serve_file)])


def accepts_html(request: Request) -> bool:
    """Return whether the client is a browser that will display the response."""
    return "text/html" in request.headers.get("accept", "")


def challenge_headers(status: int) -> dict[str, str] | None:
    """Return the headers with which an error asks for a token, if it has to."""
    return {"www-authenticate": "Bearer"} if status == 401 else None


def json_error(request: Request, status: int, reason: str) -> Response:
    """Return an error as {"error": reason}."""
    return JSONResponse({"error": reason}, status, challenge_headers(status))
